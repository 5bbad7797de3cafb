package command

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/lab"
	"roost/appliance/lab/provision"
	"roost/appliance/lab/sudo"
	"roost/images"
)

func createCommand(name *string) *cobra.Command {
	var r provision.Request
	c := &cobra.Command{
		Use: "create [RECIPE]", Short: "Create a lab with a running site, and print the link to its console",
		Long: "Create a lab of containers with a running site of the same name, and print the link to its console. " +
			"RECIPE is a file or a built-in recipe; the default is " + provision.DefaultRecipe + ". If the depot has " +
			"no release of it, the command builds one, and first creates your signing keys if you have none.\n\n" +
			"The site runs the components of the recipe. Its hosts are c1, c2 and so on: the first three are " +
			"controllers, and further ones are workers. Ceph gets a disk in each controller. With three hosts, the " +
			"site has an address of its own and three copies of its data.\n\n" +
			"The command calls sudo, but the keys, the depot and the site's context belong to you. Afterwards roost " +
			"reaches the site through a socket, and your browser through a port on the loopback. Other programs, " +
			"such as ssh and kubectl, need roost lab exec. The site's root key is in ~/.config/roost/labs.\n\n" +
			"Repeat the command to continue after an interruption, to add hosts, or to start the lab after a restart " +
			"of this computer. roost lab down removes the lab and its site.",
		Example: "  roost lab create\n  roost lab create --hosts 3\n  roost lab create openstack --name vms\n" +
			"  roost lab create --depot edge-1.0.0.tar",
		Args: cli.Between(0, 1),
	}
	f := c.Flags()
	f.IntVar(&r.Hosts, "hosts", 1, "number of hosts; none is removed from an existing lab")
	f.StringVar(&r.Depot, "depot", depotPath, "depot with the release, or directory to build it into")
	f.StringVar((*string)(&r.Version), "version", "",
		"version of the release (default: the newest in the depot, or else that of the recipe)")
	f.Uint16Var(&r.Port, "port", 0, "port of the console on the loopback (default: a free one)")
	f.BoolVar(&r.Force, "force", false, "start the hosts even if this computer seems to have too little memory")
	c.RunE = func(c *cobra.Command, args []string) error {
		r.Name = *name
		if len(args) > 0 {
			r.Recipe = args[0]
		}
		if err := checkRequest(r); err != nil {
			return cli.Usage(c, err)
		}
		if os.Geteuid() != 0 {
			return sudo.Exec()
		}
		return create(c, r)
	}
	return c
}

func checkRequest(r provision.Request) error {
	if r.Hosts < 1 || r.Hosts > provision.MaxHosts {
		return fmt.Errorf("cannot create a lab of %d hosts: want 1 to %d", r.Hosts, provision.MaxHosts)
	}
	if r.Version != "" {
		if _, err := images.ParseVersion(string(r.Version)); err != nil {
			return err
		}
	}
	return lab.CheckName(r.Name)
}

func create(c *cobra.Command, r provision.Request) (err error) {
	r.User, err = sudo.Invoker()
	if err != nil {
		return err
	}
	r.Program, err = os.Executable()
	if err != nil {
		return fmt.Errorf("cannot run roost: %v", err)
	}
	r.Progress = c.ErrOrStderr()
	site, err := provision.Create(c.Context(), r)
	if _, incomplete := errors.AsType[*provision.IncompleteError](err); incomplete {
		fmt.Fprintf(c.ErrOrStderr(), "Lab %s is incomplete. Repeat the command to continue, or remove the lab with "+
			"%s down.\n", r.Name, labCommand(r.Name))
	}
	if err != nil {
		return err
	}
	describeSite(c.OutOrStdout(), r.Name, selectionOf(r), site)
	return nil
}

// selection describes which site the user's commands address without --site.
type selection struct {
	variable string   // value of ROOST_SITE
	defaults []string // sites that are addressed without that variable
}

func selectionOf(r provision.Request) selection {
	s := selection{variable: r.User.Getenv("ROOST_SITE")}
	_ = r.User.Do(func() error { // without defaults, the output asks for the variable
		dir, err := r.User.ConfigDir()
		if err == nil {
			s.defaults = client.DefaultsIn(dir)
		}
		return err
	})
	return s
}

func describeSite(w io.Writer, name string, s selection, site *provision.Site) {
	isDefault := slices.Equal(s.defaults, []string{name})
	flag := " --site " + name
	if s.variable == name || s.variable == "" && isDefault {
		flag = ""
	}
	fmt.Fprintf(w, "\nOpen the console of site %s:\n\n    %s\n\n", name, site.Link)
	fmt.Fprintf(w, "The link works once, within 5 minutes; roost console%s prints another.\n", flag)
	if site.Components {
		fmt.Fprintf(w, "Its components need some minutes to start; roost site status%s shows their state.\n", flag)
	}
	for _, host := range site.Failed {
		fmt.Fprintf(w, "Host %s has failed; roost host health %s%s shows why.\n", host, host, flag)
	}
	if flag != "" || !isDefault {
		fmt.Fprintf(w, "\nThis computer knows other sites, and a command without --site may go to one of them.\n"+
			"Select the lab in each shell in which you use it:\n\n    export ROOST_SITE=%s\n\n", name)
	}
	next := "roost host list"
	if site.VMs {
		next = "roost vm create web --image FILE"
	}
	fmt.Fprintf(w, "Next: %s%s\n", next, flag)
}
