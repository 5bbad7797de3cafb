// Package encryption manages the encrypted state partitions of a site's hosts.
//
// The [Agent] maintains the key slots of its host: it seals a key for each boot that is planned, and wipes the others.
// The [Manager] keeps the recovery keys, and sends one to a host whose TPM has refused, when an admin requests that.
//
// A recovery key is also in the LUKS header, encrypted for the site's root key. That key is never on a host, so a
// first controller is recoverable from its installation on, and so is a site whose controllers are all sealed.
//
// Promises: a new key slot exists before the old one is wiped; a key that a running host creates is stored at the site
// before it is used; no recovery key is sent without an admin, or to another identity than its host's; a sealed
// host restarts a bounded number of times.
//
// Rejected: automatic recovery by the site (a stolen disk can make the same request); a prediction of PCR 7 (it needs a
// replay of the event log, and firmware differs in what it logs).
package encryption
