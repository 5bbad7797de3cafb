// Command keyinit is the init of a VM. It writes the key updates in /updates.json, and prints the results.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"roost/images"
	"roost/updater/boot"
	"roost/updater/secureboot"
)

func main() {
	modules, _ := filepath.Glob("/lib/modules/*/kernel/fs/efivarfs/efivarfs.ko*")
	for _, path := range modules {
		module, _ := os.ReadFile(path)
		if decoder, _ := zstd.NewReader(nil); filepath.Ext(path) == ".zst" {
			module, _ = decoder.DecodeAll(module, nil)
		}
		fmt.Println(path, unix.InitModule(module, ""))
	}
	fmt.Println("mount:", os.Mkdir("/vars", 0o700), unix.Mount("efivarfs", "/vars", "efivarfs", 0, ""))
	var updates []images.KeyUpdate
	text, _ := os.ReadFile("/updates.json")
	json.Unmarshal(text, &updates)
	m := secureboot.Machine{Variables: boot.Variables{Dir: "/vars"}}
	for _, u := range updates {
		refused := m.Append(u)
		k, err := m.Keys()
		fmt.Printf("%s: written %t, enforced %t, db %d, dbx %d, due %d; %v, %v\n", u.Variable, refused == nil,
			k.Enforced, len(k.DB), len(k.DBX), len(k.Due([]images.KeyUpdate{u})), err, refused)
	}
	fmt.Printf("finished %d updates\n", len(updates))
	time.Sleep(time.Hour)
}
