package ceph

import (
	"context"
	_ "embed"
	"encoding/json"

	"roost/test/definition"
)

//go:embed testdata/permitted-differences.yaml
var permittedDifferences []byte

func compareDefinitions(original, restored definition.Fields, cases ...string) error {
	permitted, err := definition.ParsePermitted(permittedDifferences)
	if err != nil {
		return err
	}
	return permitted.Compare(original, restored, cases...)
}

// addMetadata adds a record of the gateway, with its attributes by their names.
func (s *site) addMetadata(ctx context.Context, to definition.Fields, path, key string) error {
	text, err := s.Exec(ctx, s.Controller, "radosgw-admin metadata get "+key)
	var record struct{ Data map[string]json.RawMessage }
	var attributes []struct{ Key, Val string }
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(text), &record); err != nil {
		return err
	}
	if err := json.Unmarshal(record.Data["attrs"], &attributes); err != nil {
		return err
	}
	delete(record.Data, "attrs")
	for _, a := range attributes {
		if err == nil {
			err = to.Add(path+"/attrs/"+a.Key, a.Val)
		}
	}
	if err != nil {
		return err
	}
	return to.Add(path, record.Data)
}

// define returns all that the gateway stores about a bucket and its owner.
func (b *buckets) define(ctx context.Context, name string) (definition.Fields, error) {
	id, err := b.Exec(ctx, b.Controller,
		"radosgw-admin metadata get bucket:"+name+` | sed -n 's/.*"bucket_id": "\(.*\)".*/\1/p'`)
	if err != nil {
		return nil, err
	}
	fields := definition.Fields{}
	err = b.addMetadata(ctx, fields, "bucket", "bucket.instance:"+name+":"+id)
	if err == nil {
		err = b.addMetadata(ctx, fields, "user", "user:alice")
	}
	fields.Replace(id, "ID")
	fields.Replace(`"`+name+`"`, "NAME")
	return fields, err
}

// cephUsers are the users of applications.
type cephUsers struct {
	*site
	saved definition.Fields
}

func (u *cephUsers) create(ctx context.Context) (err error) {
	err = u.Script(ctx, u.Controller, `
		ceph auth add client.till mon 'profile rbd' osd 'profile rbd pool=volumes' mgr 'allow r; allow command "osd df"'
		ceph fs authorize cephfs client.camera / rw root_squash >/dev/null
		ceph auth add 'client.odd ]#;name'`)
	if err == nil {
		u.saved, err = u.define(ctx)
	}
	return err
}

// define returns all users of Ceph, also Roost's own.
func (u *cephUsers) define(ctx context.Context) (definition.Fields, error) {
	text, err := u.Exec(ctx, u.Controller, "ceph auth ls --format json")
	var list struct {
		Users []map[string]any `json:"auth_dump"`
	}
	if err == nil {
		err = json.Unmarshal([]byte(text), &list)
	}
	fields := definition.Fields{}
	for _, user := range list.Users {
		name, _ := user["entity"].(string)
		if err == nil {
			err = fields.Add("auth/"+name, user)
		}
	}
	return fields, err
}

func (u *cephUsers) restore(ctx context.Context) error {
	const lose = `for user in client.till client.camera 'client.odd ]#;name'; do ceph auth rm "$user"; done`
	if err := u.Script(ctx, u.Controller, lose); err != nil {
		return err
	}
	// an admin has removed them
	if err := u.Refused(ctx, []string{"ceph/.users --replace"}, "backup", "restore", "--all"); err != nil {
		return err
	}
	if err := u.Roost(ctx, "backup", "restore", "ceph/.users", "--replace", "--yes"); err != nil {
		return err
	}
	restored, err := u.define(ctx)
	if err != nil {
		return err
	}
	return compareDefinitions(u.saved, restored)
}
