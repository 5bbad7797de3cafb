package command

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io/fs"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/command/rootkey"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

// fleetKeys are the private keys of a change of the charter.
type fleetKeys struct {
	signer         *ecdsa.PrivateKey
	newFile, spare string // files of the next fleet key and of the spare key; empty: unchanged
}

// readFleetKeys reads the key that signs a charter, and describes what changes about the fleet's keys.
func readFleetKeys(c *cobra.Command, next *api.Charter, file, newFile, spare string) (*fleetKeys, error) {
	signer, err := useFleetKey(c, next, file)
	if err != nil {
		return nil, err
	}
	if newFile == "" && spare != "" && next.Spare != nil {
		return nil, errors.New("cannot replace only the spare key: the present one would remain valid; add " +
			"--new-fleet-key")
	}
	if newFile != "" {
		fmt.Fprintf(c.ErrOrStderr(), "The key in %s replaces the fleet key and any spare key. %s\n", newFile, keyAdvice)
	}
	if spare != "" {
		fmt.Fprintf(c.ErrOrStderr(), "The key in %s becomes the spare key. Keep it offline, in another place.\n", spare)
	}
	return &fleetKeys{signer, newFile, spare}, nil
}

const keyAdvice = "Sites of Roost 0.3 accept no further charter, people or orders until they are updated. Earlier " +
	"backups of the hub still need the previous keys."

// useFleetKey reads the fleet key or the spare key of a charter, and prepares the charter for it.
func useFleetKey(c *cobra.Command, next *api.Charter, file string) (*ecdsa.PrivateKey, error) {
	key, err := rootkey.ReadFleetKey(file)
	if err != nil {
		return nil, err
	}
	present := next.Fleet
	if err := charter.UseKey(next, &key.PublicKey); err != nil {
		return nil, fmt.Errorf("cannot use %s: %w", file, err)
	}
	if next.Fleet != present {
		fmt.Fprintf(c.ErrOrStderr(), "The spare key in %s replaces the fleet key. %s\n", file, keyAdvice)
	}
	return key, nil
}

// sign creates the missing key files, and then signs the successor of a fleet's charter.
func (k *fleetKeys) sign(next api.Charter, present *charter.Fleet) (*charter.Fleet, error) {
	signer := k.signer
	if k.newFile != "" {
		key, err := readOrCreateFleetKey(k.newFile)
		if err == nil {
			err = charter.ReplaceKey(&next, signer, &key.PublicKey)
		}
		signer = key
		if err != nil {
			return nil, err
		}
	}
	if k.spare != "" {
		key, err := readOrCreateFleetKey(k.spare)
		if err == nil {
			err = charter.NameSpare(&next, signer, &key.PublicKey)
		}
		if err != nil {
			return nil, err
		}
	}
	return signCharter(next, signer, *hubclient.LoginOf(present))
}

func readOrCreateFleetKey(path string) (*ecdsa.PrivateKey, error) {
	key, err := rootkey.ReadFleetKey(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	key, err = certificate.NewKey()
	if err != nil {
		return nil, err
	}
	text, err := trust.EncodeKey(key)
	if err == nil {
		err = writeNew(path, text, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot write the key: %w", err)
	}
	return key, nil
}
