package ceph

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"roost/appliance/api"
)

// Access has the files that standard clients need to use a site's Ceph.
type Access struct {
	Users []string // the operator's personal user, or the shared ones of their role
	// content by file name: ceph.conf, ceph.env and a keyring per user; with a gateway also s3.env and ca.crt
	Files map[string]string
}

// NewAccess renders the files for the directory dir from the credentials that the site issued to an operator.
func NewAccess(material *api.Credentials, dir string) (*Access, error) {
	config := fmt.Sprintf("[global]\nfsid = %s\nmon_host = %s\n", material.Secrets[secretFSID], material.Address)
	out := &Access{Files: map[string]string{"ceph.conf": config}}
	for _, user := range sorted(material.Secrets) {
		if strings.HasPrefix(user, "client.") {
			out.Users = append(out.Users, user)
			out.Files["ceph."+user+".keyring"] = keyring(user, string(material.Secrets[user]), nil)
		}
	}
	if len(out.Users) == 0 || material.Address == "" || material.Secrets[secretFSID] == nil {
		return nil, errors.New("cannot use Ceph: the site's response has no address, cluster ID or key")
	}
	user := out.Users[len(out.Users)-1] // client.volumes rather than client.files
	out.Files["ceph.env"] = export("CEPH_CONF", path.Join(dir, "ceph.conf")) + export("CEPH_ARGS", "--name "+user) +
		export("CEPH_KEYRING", path.Join(dir, "ceph."+user+".keyring"))
	if endpoint := material.Secrets[secretEndpoint]; endpoint != nil {
		out.Files["ca.crt"] = material.Authorities["site"]
		out.Files["s3.env"] = environment(string(endpoint), material, path.Join(dir, "ca.crt"))
	}
	return out, nil
}

// environment returns the credentials of the gateway's first user as the shell variables that S3 clients read.
func environment(endpoint string, material *api.Credentials, ca string) (text string) {
	for _, pair := range [][2]string{{"ENDPOINT_URL", endpoint}, {"REGION", "default"},
		{"ACCESS_KEY_ID", string(material.Secrets[secretAccess])},
		{"SECRET_ACCESS_KEY", string(material.Secrets[secretSecret])}, {"CA_BUNDLE", ca}} {
		text += export("AWS_"+pair[0], pair[1])
	}
	return text
}

func export(name, value string) string {
	return fmt.Sprintf("export %s='%s'\n", name, strings.ReplaceAll(value, "'", `'\''`))
}
