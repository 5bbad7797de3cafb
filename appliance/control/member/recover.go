package member

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"roost/appliance/manager/host"
	"roost/appliance/manager/service/quorum"
	"roost/appliance/store"
	"roost/images/durable"
)

// recoveryFile holds a [Recovery] that the API has accepted, until it has succeeded or failed.
const recoveryFile = "recovery.json"

// Recovery is the audit record of a recovery from a lost quorum.
type Recovery struct {
	By     store.Actor `json:"by"`
	Detail string      `json:"detail"`
}

// Save orders the recovery for the next start of the control plane in dir.
func (r Recovery) Save(dir string) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	files, err := durable.Open(dir, 0o600)
	if err != nil {
		return err
	}
	return files.Write(recoveryFile, text)
}

// ResumeRecovery performs the recovery that [Recovery.Save] has ordered, if any. One that a crash or a shutdown has
// interrupted is repeated, because the store may already have one member, but not yet a higher epoch. One that has
// failed needs a new order.
func (n *Node) ResumeRecovery(ctx context.Context, unlock func(map[string][]byte) ([]byte, error)) error {
	var r Recovery
	found, err := durable.ReadJSON(os.ReadFile, filepath.Join(n.Dir, recoveryFile), &r)
	if err != nil || !found {
		return err
	}
	m, err := Load(n.Dir)
	if err == nil && m != nil {
		err = n.ForceNewCluster(ctx, m, r, unlock)
	}
	if err != nil && ctx.Err() != nil {
		return err
	}
	files, openErr := durable.Open(n.Dir, 0o600)
	if openErr != nil {
		return errors.Join(err, openErr)
	}
	return errors.Join(err, files.Remove(recoveryFile))
}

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
	ctx context.Context, m *Membership, r Recovery, unlock func(map[string][]byte) ([]byte, error),
) error {
	config := store.Config{
		Dir: n.Dir, Name: m.Member, Peer: m.Peer(n.Dir), Trial: n.Trial(), Log: n.Log, Unlock: unlock,
	}
	return config.ForceNewCluster(ctx, func(tx *store.Tx) error {
		tx.RaiseEpoch(host.HighestEpoch(n.identityDir()))
		quorum.Restored(tx)
		tx.Audit(r.By, "make controller the only one", "host/"+n.Identity.Assignment.Host, r.Detail)
		return nil
	})
}
