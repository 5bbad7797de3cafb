package labdisk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"roost/images/uki"
	"roost/updater/boot"
)

// Started is the system that the loader chose.
type Started struct {
	Root     string // path of the root image
	RootHash string
	Trial    bool
}

// maxAttempts is more than the tries of any release.
const maxAttempts = 20

// Start emulates the firmware, loader and initrd from power-on until a root is found. It selects the UKI that the
// loader would, counts the attempt, sets the EFI variables, and finds the UKI's slot. If that slot is missing, a real
// machine would reboot, so Start makes the next attempt.
func (d *Disk) Start() (started Started, err error) {
	err = d.Use(context.Background(), func(esp boot.ESP) error {
		for range maxAttempts {
			chosen, err := d.attempt(esp)
			if err != nil {
				return err
			}
			name, _ := boot.ParseName(chosen.File)
			hash, err := d.rootHash(chosen.File)
			if err != nil {
				return err
			}
			slots, err := d.Slots()
			if err != nil {
				return err
			}
			for _, s := range slots {
				if s.RootHash == hash {
					started = Started{Root: d.at(s.ID, rootFile), RootHash: hash, Trial: name.Counted}
					return d.Variables().SetStarted(chosen.File)
				}
			}
		}
		return errors.New("no kernel image has a matching slot")
	})
	if err != nil {
		return Started{}, fmt.Errorf("cannot start from %s: %w", d.Dir, err)
	}
	return started, nil
}

// attempt selects an image and updates its boot counter.
func (d *Disk) attempt(esp boot.ESP) (boot.Image, error) {
	files, err := esp.Volume.Names()
	if err != nil {
		return boot.Image{}, err
	}
	var model boot.Model
	for _, file := range files {
		image := boot.Image{File: file}
		if i, closer, err := openUKI(d.image(file)); err == nil { // the loader skips unreadable files
			image.SortKey, image.Version, err = i.Identity()
			image.Listed = err == nil
			closer.Close()
		}
		model.Images = append(model.Images, image)
	}
	chosen, after, ok := model.Attempt()
	if !ok {
		return boot.Image{}, errors.New("it holds no kernel image")
	}
	for i, image := range model.Images {
		if to := after.Images[i].File; to != image.File {
			if err := esp.Volume.Rename(image.File, to); err != nil {
				return boot.Image{}, err
			}
		}
	}
	return chosen, nil
}

func (d *Disk) image(file string) string { return filepath.Join(d.esp(), "EFI", "Linux", file) }

func openUKI(path string) (*uki.Image, *os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil {
		var image *uki.Image
		image, err = uki.Open(f, info.Size())
		if err == nil {
			return image, f, nil
		}
	}
	f.Close()
	return nil, nil, err
}

// rootHash returns the root hash on the command line of a UKI.
func (d *Disk) rootHash(file string) (string, error) {
	image, f, err := openUKI(d.image(file))
	if err != nil {
		return "", err
	}
	defer f.Close()
	line, err := image.CommandLine()
	if err != nil {
		return "", err
	}
	return uki.RootHash(line)
}
