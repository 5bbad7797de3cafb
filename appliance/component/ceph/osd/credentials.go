package osd

import (
	"context"
	_ "embed"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"

	"roost/appliance/component"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/units"
)

// WriteCredentials writes the credentials of an OSD's services.
func (ds *Daemons) WriteCredentials(o *Record) error {
	keys, err := ds.Issued.All()
	if err != nil {
		return err
	}
	if o.Encrypted {
		if err := ds.writePassphrases(o); err != nil {
			return err
		}
	}
	return component.File{Path: o.keyringFile(), Mode: 0o600, Text: cephx.Keyring(fmt.Sprintf("osd.%d", o.ID),
		o.Key(keys), nil)}.Write(ds.Root)
}

// asOSD returns the identity of one of this host's OSDs, which may change its own weight.
func (ds *Daemons) asOSD(o *Record) client.Identity {
	return client.Identity{User: client.OSDName(o.ID), Keyring: ds.Path(o.keyringFile())}
}

// ReplaceOSDKeys writes the credentials with which a later step restarts the OSDs. It fails until the coordinator has
// imported their keys, which it does for all together.
func (ds *Daemons) ReplaceOSDKeys(ctx context.Context) error {
	records, err := ds.Records.All()
	maps.DeleteFunc(records, func(_ string, o Record) bool { return !o.Created })
	for _, o := range records {
		if err := ds.WriteCredentials(&o); err != nil {
			return err
		}
	}
	for _, o := range records {
		err = ds.Client.As(ds.asOSD(&o)).Do(ctx, client.StatOSDs())
		if err == nil {
			break
		}
	}
	return err
}

//go:embed rekey.sh
var rekeyScript string

const rekeyFile = units.RunDir + "/rekey.sh"

// writePassphrases writes the passphrase of an encrypted disk, and after a rotation those of all generations. The OSD's
// unit replaces the one that the disk has, so a disk that was absent during a rotation catches up.
func (ds *Daemons) writePassphrases(o *Record) error {
	return ds.Issued.WithDiskKeys(func(current []byte, all [][]byte) (err error) {
		write := func(path string, master []byte) {
			file := component.File{Path: path, Mode: 0o600, Text: hex.EncodeToString(cephx.Derive(master, o.UUID))}
			err = errors.Join(err, file.Write(ds.Root))
		}
		if current == nil {
			return fmt.Errorf("cannot open disk %s: no key of the encrypted disks yet", o.Path)
		}
		for i, master := range all {
			write(fmt.Sprint(o.diskKeyFile(), ".", i), master)
		}
		write(o.diskKeyFile(), current)
		return errors.Join(err, component.File{Path: rekeyFile, Mode: 0o600, Text: rekeyScript}.Write(ds.Root))
	})
}
