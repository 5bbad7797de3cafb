package api

// RemoteRequest is an operator's request to a host. It asks for the journal, unless it has one of the other fields.
type RemoteRequest struct {
	ID    string       `json:"id"`    // ID of the request
	Query JournalQuery `json:"query"` // entries of the journal to send
	// The query selects from the recordings of root shells, instead of the system's journal.
	Recordings bool `json:"recordings,omitempty"`

	DiskUsage bool            `json:"diskUsage,omitempty"` // measure the usage of the system disk
	Ping      *PingRequest    `json:"ping,omitempty"`      // test the connection to a target
	Capture   *CaptureRequest `json:"capture,omitempty"`   // capture packets
	Shell     *ShellRequest   `json:"shell,omitempty"`     // open a root shell
	Actor     string          `json:"actor,omitempty"`     // who opens the shell
}

// RemoteOutput is one line of a host's response to a [RemoteRequest] that does not ask for the journal.
type RemoteOutput struct {
	Problem   *Problem    `json:"problem,omitempty"`   // why the request has failed; set only in the last line
	DiskUsage *DiskUsage  `json:"diskUsage,omitempty"` // result of the measurement
	Ping      *PingResult `json:"ping,omitempty"`      // result of the test
	Output
}

// Output is a part of the output of a program on a host.
type Output struct {
	Data []byte `json:"data,omitempty"` // next bytes of the output
	End  string `json:"end,omitempty"`  // how the program has ended; set only in the last part
	// Exit status of a shell that has ended by itself; 128 plus the number of the signal if it was killed.
	Status *int `json:"status,omitempty"`
}
