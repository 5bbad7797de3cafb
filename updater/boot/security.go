package boot

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
)

func (v Variables) securityFile(name string) string {
	switch name {
	case "db", "dbx":
		return v.file(name, "d719b2cb-3d3a-4596-a3bc-dad00e67656f") // EFI_IMAGE_SECURITY_DATABASE_GUID
	case "MokListRT":
		return v.file(name, "605dab50-e046-4300-abb6-3dd810dd8b23") // SHIM_LOCK_GUID
	}
	return v.file(name, globalGUID)
}

// SecurityVariable returns the value of SecureBoot, KEK, db, dbx or MokListRT. A missing variable is empty, and so is
// the file that efivarfs keeps after a refused write.
func (v Variables) SecurityVariable(name string) ([]byte, error) {
	data, err := os.ReadFile(v.securityFile(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data[min(4, len(data)):], err
}

// AppendKeys passes a signed update of db or dbx to the firmware, which verifies it and applies it atomically.
func (v Variables) AppendKeys(name string, update []byte) error {
	const attributes = 0x67 // non-volatile, boot and runtime access, time-based authentication, append
	path := v.securityFile(name)
	v.unlock(path)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(append(binary.LittleEndian.AppendUint32(nil, attributes), update...))
	return errors.Join(err, f.Close())
}
