package api

// QuorumState is one controller's view of the quorum, for the holder of the site's root key.
type QuorumState struct {
	Host      string        `json:"host"`                // host ID of the responding controller
	Name      string        `json:"name"`                // its host name
	HasQuorum bool          `json:"hasQuorum,omitempty"` // a controller is active
	Others    []OtherMember `json:"others,omitempty"`    // the members that a recovery would remove from the store
	// Random value for one recovery request; absent with quorum. It expires within 5 minutes. A restart or a return of
	// the quorum invalidates it, too.
	Challenge string `json:"challenge,omitempty"`
	// The controller has accepted a recovery, and is about to perform it.
	Restarting bool   `json:"restarting,omitempty"`
	Failure    string `json:"failure,omitempty"` // why the last accepted recovery has failed
}

// OtherMember is a controller or witness other than the responding controller.
type OtherMember struct {
	Host string `json:"host"`          // host ID
	Name string `json:"name"`          // host name
	URL  string `json:"url,omitempty"` // API URL; empty for a witness
}

// QuorumRecovery is a request to make a controller the only one of a site that has lost quorum.
type QuorumRecovery struct {
	Host      string `json:"host"`                // host ID of the controller that continues the site
	Challenge string `json:"challenge,omitempty"` // the challenge of that controller; a dry run needs none
	// Names of all other members. The signer confirms that each is powered off. A dry run may omit them.
	PoweredOff []string `json:"poweredOff,omitempty"`
	// ASN.1 ECDSA signature of the root key over the SHA-256 of these lines, each of which ends with a line feed:
	// "roost quorum recovery v1", host, challenge, and each name in poweredOff. A dry run needs none.
	Signature []byte `json:"signature,omitempty"`
	DryRun    bool   `json:"dryRun,omitempty"` // only run the checks
}

// QuorumChecks is the result of the checks of a recovery, none of which has shown another controller alive.
type QuorumChecks struct {
	Findings []string `json:"findings"` // one sentence for each source, also for those that could not be asked
}

// Sightings is the report of a host on which controllers respond to it.
type Sightings struct {
	// Whether each probed controller has responded, by host ID; empty if the host only asks which ones to probe.
	Responding map[string]bool `json:"responding,omitempty"`
}

// WantedSightings lists the controllers that a host is to probe.
type WantedSightings struct {
	Controllers map[string]string `json:"controllers,omitempty"` // API URLs by host ID; empty with quorum
}

// LinkState is the hub's view of the link of the calling site.
type LinkState struct {
	Connected bool `json:"connected"` // a controller other than the caller has a link
	// Host IDs of the other controllers with a diagnostic link; absent in release 0.4.
	NoQuorum []string `json:"noQuorum,omitempty"`
}

// RecoverQuorumHint is the last step in each error about a missing quorum.
const RecoverQuorumHint = "if they are lost for good, run roost site recover-quorum"
