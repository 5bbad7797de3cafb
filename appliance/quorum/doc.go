// Package quorum decides which hosts keep the site's store, and gives them what they need for it.
//
// A site of one controller has one vote, and nothing here does anything. A second controller follows: it has a copy
// and no vote, because two votes stop with either of them. When a third follows too, both get their votes, and the
// site goes on without any one of the three.
//
// Where there are two controllers, a witness can have the third vote: a host of that personality, or one whose
// configuration says vote. It keeps the store, cannot read it, and controls nothing.
// The site's records are encrypted before it gets them. When a third
// controller follows, it takes the witness's vote.
//
// [Manager.Join] answers controllers that ask for a place, and signs their certificates ([Authority]).
// [Manager.Ensure] runs on the active controller and makes one change at a time, which the pure function step
// chooses from what is there; so an interrupted change is simply chosen again.
//
// Promises: whoever has left is removed before anybody is added, because the engine takes nobody in while a voter
// is dead; no change takes the majority away; a host that lost its data never votes under the identity it had
// before.
package quorum
