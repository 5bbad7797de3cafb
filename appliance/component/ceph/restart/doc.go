// Package restart determines what a restart of this host does to Ceph, and whether it must wait.
//
// [Checker] asks the cluster, and [State.Effects] decides. A restart waits only for what time or a repair cures.
package restart
