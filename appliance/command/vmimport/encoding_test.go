package vmimport

import (
	"reflect"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// TestSavedAgain reads files that declare a code page, also after an editor has saved them in another encoding.
func TestSavedAgain(t *testing.T) {
	ovf := strings.NewReplacer("UTF-8", "windows-1252", "disk.vmdk", "Büro.vmdk").Replace(ovfContent)
	vmx := ".encoding = \"windows-1252\"\nmemSize = \"64\"\nsata0:0.present = \"TRUE\"\n" +
		"sata0:0.fileName = \"Büro.vmdk\"\n"
	for name, saveAs := range map[string]encoding.Encoding{
		"as declared": charmap.Windows1252,
		"UTF-8":       unicode.UTF8BOM,
		"UTF-16LE":    unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE":    unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		for text, parse := range map[string]func(string) (*VM, error){ovf: parseOVF, vmx: parseVMX} {
			file, err := saveAs.NewEncoder().String(strings.ReplaceAll(text, "\n", "\r\n"))
			if err != nil {
				t.Fatal(err)
			}
			vm, err := parse(file)
			if err != nil {
				t.Errorf("%s of %.9q: %v", name, text, err)
			} else if got := vm.Disks[0].Origin; got != "Büro.vmdk" {
				t.Errorf("%s of %.9q: the disk is %q", name, text, got)
			}
		}
	}
}

func TestDescriptorWithByteOrderMark(t *testing.T) {
	const text = "parentCID=1234abcd\nRW 8 FLAT \"flat.vmdk\" 0\n"
	if got, want := parseDescriptor("\ufeff"+text), parseDescriptor(text); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
