package main

import (
	"encoding/json"
	"fmt"
	"os"
)

// bootRecord describes this boot to roostd, in /run/roost/boot.json. roostd trusts only its facts about this machine.
type bootRecord struct {
	Origin     string          `json:"origin"` // disk, network or iso
	RootHash   string          `json:"rootHash"`
	Trial      bool            `json:"trial"`
	Began      int64           `json:"began"` // start and end of the initrd, in milliseconds since kernel start
	Ended      int64           `json:"ended"`
	Disk       string          `json:"disk,omitempty"`
	Interface  string          `json:"interface,omitempty"`
	MAC        string          `json:"mac,omitempty"`
	Address    string          `json:"address,omitempty"` // address with prefix length
	Gateway    string          `json:"gateway,omitempty"`
	BootServer string          `json:"bootServer,omitempty"`
	Site       json.RawMessage `json:"site,omitempty"` // response of the boot server's /v1/site

	State        string `json:"state,omitempty"`    // device of the state partition
	Sealed       string `json:"sealed,omitempty"`   // why it is not open
	Refused      bool   `json:"refused,omitempty"`  // because of the TPM
	UsedTPM      bool   `json:"usedTPM,omitempty"`  // this initrd has shown that it can use the TPM
	TPMError     string `json:"tpmError,omitempty"` // why it has not
	ConvertError string `json:"convertError,omitempty"`
	Reset        bool   `json:"reset,omitempty"`
}

func (r *bootRecord) fromLease(l *lease) {
	r.Interface = l.nic
	r.MAC = l.mac.String()
	r.Address = l.address.String()
	r.BootServer = l.base
	if l.gateway != nil {
		r.Gateway = l.gateway.String()
	}
}

func (r *bootRecord) write(path string) error {
	b, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("cannot write the boot record: %v", err)
	}
	if err := os.WriteFile(path, b, 0o644); err != nil {
		return fmt.Errorf("cannot write the boot record: %v", err)
	}
	return nil
}
