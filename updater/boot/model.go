package boot

import (
	"cmp"
	"slices"
	"strings"

	"roost/images"
)

// Image is one file of EFI/Linux as the loader sees it.
type Image struct {
	File    string        // name in the directory
	SortKey string        // IMAGE_ID of its os-release, else ID
	Version string        // IMAGE_VERSION of its os-release
	Listed  bool          // PE headers and os-release are readable, so the loader lists the file
	Digest  images.Digest // digest of the file, if known
}

// Outcome is the result of starting an image.
type Outcome int

// Outcomes.
const (
	Up      Outcome = iota // the system comes up
	Reset                  // the image panics or hangs, and panic= or the watchdog resets the machine
	Refused                // the firmware rejects it (signature, damage) and tries its next boot option
)

// Model simulates firmware and systemd-boot 257 on a partition. The zero value has one boot option.
//
// Sources: systemd v257 src/boot/boot.c (entry order, the first entry is the default, counters are renamed before the
// start, a failed start returns to the firmware) and UEFI 2.10 §3.1 (the firmware then takes the next option in
// BootOrder).
type Model struct {
	Images  []Image // images in directory order
	Options int     // boot options that lead to the loader; see BootOptions
}

// Order returns the images that the loader lists, starting with the one that it boots.
func (m Model) Order() []Image {
	var offered []Image
	for _, image := range m.Images {
		if _, ok := ParseName(image.File); ok && image.Listed {
			offered = append(offered, image)
		}
	}
	slices.SortStableFunc(offered, compareImages)
	return offered
}

// compareImages implements boot_entry_compare for UKIs. Entries without tries left sort last. The others sort by sort
// key ascending, version descending, and file name without counters descending. Of two counted entries, the one with
// more tries left comes first, then the one with fewer done. Between a counted and an uncounted name of one UKI,
// directory order decides.
func compareImages(a, b Image) int {
	x, _ := ParseName(a.File)
	y, _ := ParseName(b.File)
	if x.Bad() != y.Bad() {
		if x.Bad() {
			return 1
		}
		return -1
	}
	newest := func(v, w string) int { return images.Version(w).Compare(images.Version(v)) }
	if r := cmp.Or(
		cmp.Compare(a.SortKey, b.SortKey),
		newest(a.Version, b.Version),
		newest(strings.ToLower(x.Base)+suffix, strings.ToLower(y.Base)+suffix),
	); r != 0 || !x.Counted || !y.Counted {
		return r
	}
	return cmp.Or(cmp.Compare(y.Left, x.Left), cmp.Compare(x.Done, y.Done))
}

// Attempt simulates one run of the loader, and returns the image that it starts and the resulting partition. The
// counters do not advance if a file with the next name exists; the loader ignores that error and starts the image
// anyway.
func (m Model) Attempt() (chosen Image, after Model, ok bool) {
	order := m.Order()
	if len(order) == 0 {
		return Image{}, m, false
	}
	chosen = order[0]
	name, _ := ParseName(chosen.File)
	next := name.Tried().String()
	after = Model{Images: slices.Clone(m.Images), Options: m.Options}
	exists := slices.ContainsFunc(m.Images, func(i Image) bool { return strings.EqualFold(i.File, next) })
	if !name.Counted || exists {
		return chosen, after, true
	}
	for i := range after.Images {
		if after.Images[i].File == chosen.File {
			after.Images[i].File = next
		}
	}
	chosen.File = next
	return chosen, after, true
}

// PowerOn simulates the machine from power-on until a system is up. A rejected image advances to the next boot option,
// and a crash resets the machine. It returns false if no image comes up within attempts, or if the firmware runs out
// of options, which would need manual intervention.
func (m Model) PowerOn(attempts int, start func(Image) Outcome) (up Image, after Model, ok bool) {
	option := 0
	for range attempts {
		var chosen Image
		chosen, m, ok = m.Attempt()
		if !ok {
			return Image{}, m, false
		}
		switch start(chosen) {
		case Up:
			return chosen, m, true
		case Reset:
			option = 0
		case Refused:
			option++
			if option >= max(m.Options, 1) {
				return Image{}, m, false
			}
		}
	}
	return Image{}, m, false
}
