package bucket

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
)

// siteUser is the user that Roost creates, with the keys of the operators.
const siteUser = "site"

// operatorKey matches the access keys that Roost manages, and may have revoked since a backup.
var operatorKey = regexp.MustCompile(`^(ROOST[0-9A-F]{15}|[0-9A-F]{20})$`)

// Users has the records of the gateway's users by their IDs, with their secret keys. frozen: backups contain them
type Users map[string]record

// record is a user as radosgw-admin prints it.
type record map[string]json.RawMessage

type key struct {
	User   string `json:"user"`
	Access string `json:"access_key"`
	Secret string `json:"secret_key"`
}

func (g *Gateway) userIDs(ctx context.Context) (ids []string, err error) {
	err = g.admin(ctx, nil, &ids, "list", "user")
	return slices.DeleteFunc(ids, func(id string) bool { return id == systemUser }), err
}

func (g *Gateway) getUser(ctx context.Context, id string) (record, error) {
	var out struct{ Data record }
	err := g.admin(ctx, nil, &out, "get", "user:"+id)
	return out.Data, err
}

func (g *Gateway) putUser(ctx context.Context, id string, data any) error {
	text, _ := json.Marshal(map[string]any{"key": "user:" + id, "data": data}) // these types always encode
	return g.admin(ctx, text, nil, "put", "user:"+id)
}

// Users returns all users.
func (g *Gateway) Users(ctx context.Context) (Users, error) {
	ids, err := g.userIDs(ctx)
	all := Users{}
	for _, id := range ids {
		if err == nil {
			all[id], err = g.getUser(ctx, id)
		}
	}
	return all, err
}

// MissingUsers returns the saved users that do not exist, and the user site if it misses keys that an admin had added.
func (g *Gateway) MissingUsers(ctx context.Context, saved Users) (Users, error) {
	ids, err := g.userIDs(ctx)
	if err != nil {
		return nil, err
	}
	missing := maps.Clone(saved)
	for _, id := range append(ids, systemUser, siteUser) {
		delete(missing, id)
	}
	site, err := g.getUser(ctx, siteUser)
	if err == nil && site.addKeys(saved[siteUser]) {
		missing[siteUser] = site
	}
	return missing, err
}

// addKeys adds the keys of another record that are not Roost's, and reports whether any was missing.
func (r record) addKeys(from record) (added bool) {
	var have, saved []json.RawMessage
	if json.Unmarshal(r["keys"], &have) != nil || json.Unmarshal(from["keys"], &saved) != nil {
		return false
	}
	access := func(text json.RawMessage) string {
		var k key
		_ = json.Unmarshal(text, &k) // it then has no access key
		return k.Access
	}
	for _, k := range saved {
		if a := access(k); a != "" && !operatorKey.MatchString(a) &&
			!slices.ContainsFunc(have, func(h json.RawMessage) bool { return access(h) == a }) {
			have = append(have, k)
			added = true
		}
	}
	r["keys"], _ = json.Marshal(have) // they are JSON already
	return added
}

// PutUsers creates or replaces users.
func (g *Gateway) PutUsers(ctx context.Context, users Users) error {
	for _, id := range slices.Sorted(maps.Keys(users)) {
		if err := g.putUser(ctx, id, users[id]); err != nil {
			return err
		}
	}
	return nil
}
