package durable

import (
	"encoding/json"
	"errors"
	"io/fs"
)

// ReadJSON decodes the JSON state file name into v. read is a function such as [Dir.Read] or os.ReadFile. A missing
// file is not an error: ReadJSON then leaves v unchanged and returns false. Errors are returned unwrapped.
func ReadJSON(read func(name string) ([]byte, error), name string, v any) (found bool, err error) {
	data, err := read(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, json.Unmarshal(data, v)
}
