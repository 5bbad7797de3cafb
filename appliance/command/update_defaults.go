package command

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
	"roost/appliance/spec/patch"
)

// A site of release 0.4 may have defaults that this release migrates. Its controller cannot plan that, so this program
// does, from what the API of release 0.4 offers.

// formerSite is the state of a site that has not completed its update to this release.
type formerSite struct {
	config      *spec.SiteConfig
	controllers []api.Host
	components  spec.Config  // configuration of a controller, whose own configuration may enable them
	hosts       []formerHost // hosts in service
	placement   api.Placement
	alarms      []api.Alarm // including those that are shelved, and those that are pending because they are disabled

	ingresses  affectedIngresses
	ingressErr error
}

type formerHost struct {
	name   string
	config *spec.Config
}

// migrationNotes returns what changes for a site with its update to this release.
func migrationNotes(c *cobra.Command, own *client.Context, site *client.Client, hosts []api.Host) ([]string, error) {
	s, err := readFormerSite(c.Context(), own, site, hosts)
	if err != nil {
		return nil, fmt.Errorf("cannot list the consequences of the update: %w", err)
	}
	notes := slices.Concat(s.serverNotes(), s.credentialNotes())
	changes := slices.Concat(s.firewallChanges(cli.SiteFlag(c)), s.diskChanges(), s.networkChanges(), s.memoryChanges(),
		s.clusterChanges(), s.ingressChanges())
	if len(changes) > 0 {
		notes = append(notes, "once all hosts have committed this release, the site changes the following "+
			"defaults. It keeps a value that an admin has set by then")
	}
	for _, change := range changes {
		if change.setting != "" {
			change.text += "; to " + cmp.Or(change.purpose, "keep the present behavior") + ", run " +
				s.setCommands(change.setting, cli.SiteFlag(c))
		}
		notes = append(notes, change.text)
	}
	return notes, nil
}

// setCommands returns the commands that set FIELD=VALUE. A site without the field's component would enable that on all
// hosts, so they then address each host that has it.
func (s *formerSite) setCommands(setting, flags string) string {
	section, _, _ := strings.Cut(setting, ".")
	var commands []string
	for _, h := range s.hosts {
		if s.isOwnComponent(h.config, section) {
			commands = append(commands, hostSetCommand(h.name, setting, flags))
		}
	}
	return cmp.Or(strings.Join(commands, " and "), "roost site config set "+setting+flags)
}

func hostSetCommand(host, setting, flags string) string {
	return "roost host config set " + host + " " + setting + flags
}

// isOwnComponent reports whether a section enables a component in a host's configuration, and not in the site's.
func (s *formerSite) isOwnComponent(c *spec.Config, section string) bool {
	switch section {
	case "kubernetes":
		return c.Kubernetes != nil && s.config.Kubernetes == nil
	case "ceph":
		return c.Ceph != nil && s.config.Ceph == nil
	case "openstack":
		return c.OpenStack != nil && s.config.OpenStack == nil
	}
	return false
}

// readFormerHosts returns the hosts in service. Its requests overlap, because a large site may be behind a slow link.
func readFormerHosts(ctx context.Context, site *client.Client, hosts []api.Host) ([]formerHost, error) {
	const maxRequests = 16
	hosts = slices.DeleteFunc(slices.Clone(hosts), func(h api.Host) bool { return h.Phase != api.InService })
	list := make([]formerHost, len(hosts))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxRequests)
	for i, h := range hosts {
		group.Go(func() error {
			config, err := site.Config(ctx, h.ID)
			list[i] = formerHost{h.Name, config}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return list, nil
}

func readFormerSite(
	ctx context.Context, own *client.Context, site *client.Client, hosts []api.Host,
) (*formerSite, error) {
	status, err := site.Status(ctx)
	if err != nil {
		return nil, err
	}
	s := &formerSite{placement: *cmp.Or(status.Placement, &api.Placement{})}
	for _, h := range hosts {
		if h.Phase == api.InService && h.Personality.RunsControlPlane() {
			s.controllers = append(s.controllers, h)
		}
	}
	if len(s.controllers) > 0 {
		config, err := site.Config(ctx, s.controllers[0].ID)
		if err != nil {
			return nil, err
		}
		s.components = *config
	}
	s.config, err = site.SiteConfig(ctx, 0)
	if err != nil {
		return nil, err
	}
	s.hosts, err = readFormerHosts(ctx, site, hosts)
	if err != nil {
		return nil, err
	}
	s.alarms, _, err = site.Alarms(ctx, true)
	if err != nil {
		return nil, err
	}
	if s.mayRefuseIngresses() {
		s.ingresses, s.ingressErr = refusedIngresses(ctx, own, site)
	}
	return s, nil
}

// defaultChange describes the change of one default.
type defaultChange struct {
	text    string
	setting string // FIELD=VALUE that prevents it; may be empty
	purpose string // purpose of the setting, unless that keeps the present behavior
}

// serverNotes names the configured servers to which the site no longer connects.
func (s *formerSite) serverNotes() (notes []string) {
	var addresses []string
	for _, h := range s.controllers {
		addresses = append(addresses, h.Addresses...)
	}
	for _, problem := range (egress.Guard{}).SiteProblems(s.config, addresses) {
		notes = append(notes, "releases after Roost 0.4 "+problem)
	}
	return notes
}

func (s *formerSite) credentialNotes() []string {
	if s.placement.Accounts == nil || !s.placement.Accounts.Shared {
		return nil
	}
	return []string{"the site no longer issues shared credentials. With the next removal of an operator, " +
		api.RetirementEffect + "; give each program personal ones with roost ceph access or roost openstack " +
		"credentials"}
}

// firewallChanges describes the audit of a site without a firewall, or of such hosts in a site that enforces.
func (s *formerSite) firewallChanges(flags string) []defaultChange {
	const audit = " audits for a week, and then enforces. Add firewall.rules once the alarm firewall-audit lists " +
		"what it will deny"
	const keep = "; to keep the present behavior, run "
	var names, commands []string
	switch site := s.config.Firewall; {
	case site.IsEmpty():
		for _, h := range s.hosts {
			if own := h.config.Firewall; !own.IsEmpty() && own.Mode == "" { // it would follow the site's mode
				commands = append(commands, hostSetCommand(h.name, "firewall.mode=enforce", flags))
			}
		}
		commands = append(commands, "roost site config set firewall.mode=off"+flags)
		return []defaultChange{{text: "the firewall" + audit + ", because an earlier rule without firewall.mode " +
			"enforces at once" + keep + strings.Join(commands, " and ")}}
	case site.EffectiveMode() == spec.FirewallEnforce:
		for _, h := range s.hosts {
			if h.config.Firewall.IsEmpty() {
				names = append(names, h.name)
				commands = append(commands, hostSetCommand(h.name, "firewall.mode=off", flags))
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []defaultChange{{
		text: "the firewall of " + strings.Join(names, ", ") + audit + keep + strings.Join(commands, " and "),
	}}
}

func (s *formerSite) diskChanges() (list []defaultChange) {
	if s.config.DiskEncryption == "" {
		list = append(list, defaultChange{
			text: "diskEncryption becomes auto: new hosts and new disks of Ceph are encrypted where that is " +
				"possible, and existing ones stay as they are",
			setting: "diskEncryption=off",
		})
	}
	return list
}

func (s *formerSite) networkChanges() []defaultChange {
	if s.hasCurrentController() { // it does not show which meanings the network has
		return nil
	}
	fields := patch.Fields(patch.Diff(networkOf(s.config), networkOf(s.config.WithNetplanDefaults())))
	if len(fields) == 0 {
		return nil
	}
	return []defaultChange{{
		text: "omitted fields of network get netplan's meanings. No link changes, because the site writes out the " +
			"present values of " + strings.Join(fields, ", ") + "; afterwards, export your own copies of the " +
			"configuration again with roost site config",
	}}
}

func networkOf(c *spec.SiteConfig) patch.Object {
	text, _ := json.Marshal(map[string]any{"network": c.Network}) // it was decoded from JSON
	object, _ := patch.Parse(text)
	return object
}

func (s *formerSite) memoryChanges() (list []defaultChange) {
	if s.placement.AwaitsOSDMemory(&s.components) {
		list = append(list, defaultChange{
			text: "ceph.osdMemory becomes auto as soon as the hosts have room: an OSD gets up to 4 GiB, which pods " +
				"and VMs cannot use",
			setting: "ceph.osdMemory=SIZE", purpose: "choose the size",
		})
	}
	if s.placement.AwaitsMemoryOverhead(&s.components) {
		list = append(list, defaultChange{
			text: "openstack.memoryOverhead becomes auto as soon as the hosts have room: new VMs cannot use the " +
				"memory that QEMU and the control plane need",
			setting: "openstack.memoryOverhead=0MiB",
		})
	}
	return list
}

func (s *formerSite) clusterChanges() (list []defaultChange) {
	if !s.mayHaveOldCluster() {
		return nil
	}
	k := s.components.Kubernetes
	if k.ProtectHosts == nil {
		list = append(list, defaultChange{
			text: s.ifOldCluster("kubernetes.protectHosts becomes true as soon as the nodes have room: pods and " +
				"services then cannot take the memory, the process IDs or the ports of the platform"),
			setting: "kubernetes.protectHosts=false",
		})
	}
	if k.PodSecurity == "" && s.reports(podSecurityOff) {
		list = append(list, defaultChange{
			text: "kubernetes.podSecurity is written out as privileged, so no pod is refused; set it to baseline " +
				"to keep pods away from their hosts",
		})
	}
	if k.NodePortAddresses == "" {
		list = append(list, defaultChange{
			text: s.ifOldCluster("kubernetes.nodePortAddresses is written out as primary, so NodePorts answer " +
				"where they do now"),
		})
	}
	return list
}

func (s *formerSite) ingressChanges() []defaultChange {
	if !s.mayRefuseIngresses() {
		return nil
	}
	text := s.ifOldCluster("kubernetes.strictIngress becomes true: the parts of an Ingress that cannot be served " +
		"as written answer 503. ")
	err := s.ingressErr
	switch {
	case err != nil:
	case s.reports(kubernetesNotReady): // a server that fails at an earlier step does not renew the events
		err = errors.New("their events may have expired; first fix the cause of the alarm " + kubernetesNotReady)
	case len(s.ingresses.refused) == 0 && s.reports(unprotectedIngress):
		err = errors.New("the cluster has no event for the Ingress of the alarm " + unprotectedIngress)
	}
	switch {
	case err != nil:
		text += fmt.Sprintf("The affected Ingresses CANNOT BE LISTED (%v); find them with kubectl get events "+
			"--all-namespaces --field-selector reason=NotRouted", err)
	case len(s.ingresses.refused) == 0:
		text += "No Ingress is affected now"
	default:
		text += "Correct the following ones, which remain in this list for up to an hour afterwards"
	}
	list := []defaultChange{{text: text, setting: "kubernetes.strictIngress=false"}}
	for _, line := range s.ingresses.refused {
		list = append(list, defaultChange{text: "will answer 503: Ingress " + line})
	}
	for _, line := range s.ingresses.sharing {
		list = append(list, defaultChange{text: "may answer 503: Ingress " + line})
	}
	return list
}

func (s *formerSite) mayRefuseIngresses() bool {
	k := s.components.Kubernetes
	return s.mayHaveOldCluster() && k.StrictIngress == nil && !k.Disables(spec.AddonIngress)
}

const kubernetesNotReady = "kubernetes-not-ready"

// Only a cluster that was created before release 0.4 raises these alarms. Nothing else in the API shows its age.
const (
	unprotectedHosts   = "kubernetes-hosts-unprotected" // raised as long as kubernetes.protectHosts is unset
	unprotectedIngress = "kubernetes-ingress-unprotected"
	podSecurityOff     = "kubernetes-pod-security-off"
)

func (s *formerSite) hasOldCluster() bool {
	return s.reports(unprotectedHosts) || s.reports(unprotectedIngress) || s.reports(podSecurityOff)
}

func (s *formerSite) mayHaveOldCluster() bool {
	k := s.components.Kubernetes
	return k != nil && (s.hasOldCluster() || k.ProtectHosts != nil || s.hasCurrentController())
}

// ifOldCluster adds the condition to a statement, unless that is known to hold.
func (s *formerSite) ifOldCluster(text string) string {
	if s.hasOldCluster() {
		return text
	}
	return "if the cluster was created before Roost 0.4, " + text
}

// hasCurrentController reports whether the update has begun, so that the responses may be those of this release.
func (s *formerSite) hasCurrentController() bool {
	return slices.ContainsFunc(s.controllers, func(h api.Host) bool { return h.IsCurrent() })
}

// reports returns whether the condition of an alarm kind holds.
func (s *formerSite) reports(kind string) bool {
	return slices.ContainsFunc(s.alarms, func(a api.Alarm) bool { return a.Kind == kind && a.State != api.Cleared })
}
