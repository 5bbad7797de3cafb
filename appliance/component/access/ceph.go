package access

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"roost/appliance/api"
)

// CephEncryption is the end of ceph.conf, with which clients refuse connections that are not encrypted.
const CephEncryption = "ms_mon_client_mode = secure\nms_client_mode = secure\n" +
	"rbd_default_map_options = ms_mode=secure\n"

// Ceph has the files that standard clients need to use a site's Ceph.
type Ceph struct {
	User string // the operator's personal user
	// content by file name: ceph.conf, ceph.env and the user's keyring; with a gateway also s3.env and ca.crt
	Files map[string]string
}

// NewCeph renders the files for the directory dir from the credentials that the site issued to an operator.
func NewCeph(material *api.Credentials, dir string) (*Ceph, error) {
	config := fmt.Sprintf("[global]\nfsid = %s\nmon_host = %s\n", material.Secrets[CephFSID], material.Address)
	out := &Ceph{Files: map[string]string{"ceph.conf": config + CephEncryption}}
	for name := range material.Secrets {
		if strings.HasPrefix(name, "client.") {
			out.User = name
		}
	}
	if out.User == "" || material.Address == "" || material.Secrets[CephFSID] == nil {
		return nil, errors.New("cannot use Ceph: the site's response has no address, cluster ID or key")
	}
	keyring := "ceph." + out.User + ".keyring"
	out.Files[keyring] = fmt.Sprintf("[%s]\n\tkey = %s\n", out.User, material.Secrets[out.User])
	out.Files["ceph.env"] = export("CEPH_CONF", filepath.Join(dir, "ceph.conf")) +
		export("CEPH_ARGS", "--name "+out.User) + export("CEPH_KEYRING", filepath.Join(dir, keyring))
	if endpoint := material.Secrets[S3Endpoint]; endpoint != nil {
		out.Files["ca.crt"] = material.Authorities["site"]
		out.Files["s3.env"] = environment(string(endpoint), material, filepath.Join(dir, "ca.crt"))
	}
	return out, nil
}

// environment returns the credentials of the gateway's first user as the shell variables that S3 clients read.
func environment(endpoint string, material *api.Credentials, ca string) (text string) {
	for _, pair := range [][2]string{{"ENDPOINT_URL", endpoint}, {"REGION", "default"},
		{"ACCESS_KEY_ID", string(material.Secrets[S3AccessKey])},
		{"SECRET_ACCESS_KEY", string(material.Secrets[S3SecretKey])}, {"CA_BUNDLE", ca}} {
		text += export("AWS_"+pair[0], pair[1])
	}
	return text
}

func export(name, value string) string {
	return fmt.Sprintf("export %s='%s'\n", name, strings.ReplaceAll(value, "'", `'\''`))
}
