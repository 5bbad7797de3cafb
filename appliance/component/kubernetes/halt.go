package kubernetes

import "context"

// Halt stops the kubelet and then the processes of all pods, which systemd kills after its stop timeout. The pods stay
// assigned to this node. The kubelet's own shutdown would mark them as failed, and controllers would replace them.
func (a *Agent) Halt(ctx context.Context) error {
	if err := a.Machine.StopUnit(ctx, "kubelet.service"); err != nil {
		return err
	}
	return a.Machine.StopUnit(ctx, "kubepods.slice")
}
