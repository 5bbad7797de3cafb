// Package quorum decides which hosts are members of the site's etcd cluster, and issues their credentials.
//
// A site with one controller has one voter, and this package does nothing. A second controller joins as a learner,
// because a cluster of two voters loses quorum if either fails. When a third controller has joined, both learners are
// promoted, and the site tolerates the loss of any one controller.
//
// With two controllers, a witness can be the third voter: a host with that personality, or one whose configuration
// sets vote. It stores a copy that it cannot read, and runs no control plane. The site's records are encrypted before
// it joins. A third controller replaces the witness.
//
// [Manager.Join] answers join requests and signs the members' certificates ([Authority]). [Manager.Ensure] runs on the
// active controller and reconciles the membership one change at a time. The pure function step chooses each change
// from the current state, so an interrupted change is simply chosen again.
//
// Promises: members that have left are removed before any is added, because etcd adds none while a voter is down; no
// change breaks quorum; a host that has lost its data never votes under its previous identity.
package quorum
