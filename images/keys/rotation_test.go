package keys_test

import (
	"bytes"
	"os"
	"reflect"
	"slices"
	"testing"

	"roost/images"
	"roost/images/keys"
)

func updatesOf(set *keys.Set) (list []images.Digest) {
	for _, u := range set.Rotation().Updates {
		list = append(list, images.Digest(u.Variable), u.Certificate)
	}
	return list
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRotation(t *testing.T) {
	dir, first := newSet(t)
	t.Chdir(dir)
	set := func() *keys.Set { return open(t, dir) }
	old := first.Signers()
	all := []string{keys.Release, keys.DB, keys.Policy}
	refused(t, set().Advance(), "no rotation")
	refused(t, set().Start([]string{keys.KEK}, ""), "want release, db or policy")
	must(t, os.Remove("PK.key"), os.Rename("KEK.key", "offline"))
	refused(t, set().Start([]string{keys.DB}, ""), "offline; restore")
	must(t, os.Rename("offline", "KEK.key"), set().Start([]string{keys.DB}, ""), set().Abort())
	equal(t, set().Rotation(), keys.Rotation{})

	must(t, set().Start(all, ""))
	refused(t, set().Start(all, ""), "in progress")
	_, db, _ := set().Rotation().Replaces(keys.DB)
	_, release, _ := set().Rotation().Replaces(keys.Release)
	want := old
	want.Trusts = []images.Digest{old.Release, release}
	equal(t, set().Signers(), want)
	equal(t, updatesOf(set()), []images.Digest{"db", db})

	policy, err := os.ReadFile("next/policy.pub")
	must(t, err, shell("mv next saved"))
	refused(t, set().Advance(), "missing or damaged")
	must(t, shell("cp -a saved next"), set().Advance())
	want.Release = release
	want.SecureBoot = db
	want.Policy = string(policy)
	equal(t, set().Signers(), want)
	refused(t, set().Abort(), "finish it")
	must(t, shell("mv saved next; cp retired/*/db.crt retired/*/release.key .")) // as after an interrupted switch
	equal(t, set().Signers(), want)

	want.Trusts = want.Trusts[1:]
	for _, phase := range []keys.Phase{keys.Retire, ""} {
		must(t, set().Advance())
		equal(t, set().Rotation().Phase, phase)
		equal(t, set().Signers(), want)
		equal(t, updatesOf(set()), []images.Digest{"db", db, "dbx", old.SecureBoot})
	}
}

func TestTakeOver(t *testing.T) {
	theirs, publisher := newSet(t)
	dir, own := newSet(t)
	refused(t, own.TakeOver(dir), "your own")
	must(t, own.TakeOver(theirs))
	for _, trusted := range []bool{true, true, false} {
		set := open(t, dir)
		db, err := set.SignatureList(keys.DB)
		equal(t, bytes.Contains(db, publisher.Certificate(keys.DB).Raw), trusted)
		equal(t, slices.Contains(set.Signers().Trusts, publisher.Signers().Release), trusted)
		equal(t, set.Signers().Release, own.Signers().Release)
		must(t, err, set.Advance())
	}
	db, err := own.AlsoTrusting(publisher.Certificate(keys.DB)).SignatureList(keys.DB)
	equal(t, err == nil && bytes.Contains(db, publisher.Certificate(keys.DB).Raw), true)
}

func TestAddPolicy(t *testing.T) {
	dir, _ := newSet(t)
	refused(t, keys.AddPolicy(dir, ""), "has one")
	must(t, os.Remove(dir+"/policy.key"), os.Remove(dir+"/policy.pub"))
	equal(t, open(t, dir).Policy() == nil && open(t, dir).Signers().Policy == "", true)
	must(t, keys.AddPolicy(dir, ""))
	equal(t, open(t, dir).Signers().Policy != "", true)
}
