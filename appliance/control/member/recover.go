package member

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"roost/appliance/manager/host"
	"roost/appliance/manager/service/quorum"
	"roost/appliance/store"
)

// ConfirmNewCluster warns the operator of split brain and asks for the site's name. It returns this controller's
// membership if the name is correct.
func (n *Node) ConfirmNewCluster(in io.Reader, out io.Writer) (*Membership, error) {
	if n.Identity == nil || n.Identity.Authority == nil {
		return nil, errors.New("cannot make this machine the only controller: it controls no site")
	}
	m, err := Load(n.Dir)
	if err != nil {
		return nil, err
	}
	site := n.Identity.Assignment.Site
	if m == nil {
		return nil, fmt.Errorf("this is the only controller of site %s already", site)
	}
	fmt.Fprintf(out, "This makes %s the only controller of site %s, with its copy of the site's records. The last\n"+
		"changes before the other controllers were lost may be missing.\n\n"+
		"Continue only if the other controllers are permanently lost or powered off. If they are running but\n"+
		"unreachable, the site splits in two. A controller that is powered on again must be able to reach this one:\n"+
		"it then discards its own copy and rejoins.\n\nType the name of the site to continue: ",
		n.Identity.Assignment.Name, site)
	typed, err := bufio.NewReader(io.LimitReader(in, 1<<10)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if strings.TrimSpace(typed) != site {
		return nil, fmt.Errorf("nothing was changed: %q is not the name of the site", strings.TrimSpace(typed))
	}
	return m, nil
}

// ForceNewCluster makes this controller the only member of the cluster, with its own copy of the data. The control
// plane must be stopped. unlock is [store.Config.Unlock].
func (n *Node) ForceNewCluster(
	ctx context.Context, m *Membership, unlock func(map[string][]byte) ([]byte, error),
) error {
	config := store.Config{
		Dir: n.Dir, Name: m.Member, Peer: m.Peer(n.Dir), Trial: n.Trial(), Log: n.Log, Unlock: unlock,
	}
	return config.ForceNewCluster(ctx, func(tx *store.Tx) error {
		tx.RaiseEpoch(host.HighestEpoch(n.identityDir()))
		quorum.Restored(tx)
		tx.Audit(store.Actor{Name: "console"}, "make controller the only one", "host/"+n.Identity.Assignment.Host, "")
		return nil
	})
}
