package command

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

// Workload returns the roost workload command.
func Workload() *cobra.Command {
	return cli.Noun("workload", "List the VMs and pods of a site", workloadListCommand())
}

func workloadListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List VMs and pods by host, with their migrations and alarms",
		Long: fmt.Sprintf("List VMs and pods by host, with their migrations and alarms. Finished pods are omitted, "+
			"and at most %d workloads of each kind are listed.\n\n"+
			"If OpenStack or Kubernetes does not respond, the command prints its last list. The exit status is "+
			"1 whenever the list is stale or incomplete.", api.MaxWorkloads),
		Example: "  roost workload list --host worker-0\n  roost workload list --kind vm -o wide",
		Args:    cli.Exact(0),
	}
	format := cli.WideFlag(c)
	host := c.Flags().String("host", "", "show only the workloads of this host, and those that migrate to it")
	kind := c.Flags().String("kind", "", "show only this kind: vm or pod")
	cli.Offer(c, "host", completeHosts)
	cli.Restrict(c, "kind", api.WorkloadVM, api.WorkloadPod)
	c.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		list, err := site.Workloads(c.Context(), *host, *kind)
		if err != nil {
			return err
		}
		if err := workloadTable(list).Print(c.OutOrStdout(), *format); err != nil {
			return err
		}
		return checkSources(list.Sources, *kind)
	}
	return c
}

// checkSources returns an error if the list of a kind, or of any kind if that is empty, is stale or incomplete.
func checkSources(sources []api.WorkloadSource, kind string) (err error) {
	for _, source := range sources {
		if warning := source.Warning(time.Now()); warning != "" && (kind == "" || kind == source.Kind) {
			err = errors.Join(err, errors.New(cli.Printable(warning)))
		}
	}
	return err
}

func workloadTable(list *api.Workloads) cli.Table {
	t := cli.Table{
		Head: []string{
			"HOST", "KIND", "PROJECT", "NAME", "STATE", "RESTARTS", "CPUS", "MEMORY", "MIGRATION", "ALARMS", "ENTITY",
		},
		Wide:  []string{"CPUS", "MEMORY", "ENTITY"},
		Value: list,
	}
	for _, w := range list.Items {
		cpus := "-"
		memory := "-"
		if w.CPUs > 0 {
			cpus = fmt.Sprint(w.CPUs)
			memory = fmt.Sprintf("%d MiB", w.Memory>>20)
		}
		var alarms []string
		for _, a := range w.Alarms {
			alarms = append(alarms, a.Name)
		}
		t.Rows = append(t.Rows, []string{
			dash(w.Host), w.Kind, dash(w.Project), dash(w.Name), w.Status(), restartsText(w), cpus, memory,
			migrationText(w.Migration), dash(strings.Join(alarms, ",")), w.Entity,
		})
	}
	return t
}

// restartsText returns a pod's restarts. A host of release 0.4 reports none, so a zero is not printed.
func restartsText(w api.Workload) string {
	switch {
	case w.Restarts == 0:
		return "-"
	case w.Restarted.IsZero():
		return fmt.Sprint(w.Restarts)
	}
	return fmt.Sprintf("%d (%s)", w.Restarts, ago(w.Restarted))
}

func migrationText(m *api.Migration) string {
	if m == nil {
		return "-"
	}
	text := fmt.Sprintf("%s from %s to %s: %s", m.Type, m.Source, cmp.Or(m.Target, "another host"), m.Status)
	if m.MemoryTotal > 0 {
		text += fmt.Sprintf(", %d %%", m.Percent())
	}
	return text
}
