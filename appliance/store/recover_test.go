package store

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
)

// refusal returns why a member does not become the only one.
func refusal(t *testing.T, config Config) error {
	t.Helper()
	v, err := config.newRecovery(t.Context(), config.closedMembers)
	if err != nil {
		t.Fatal(err)
	}
	return v.precheck()
}

// alone makes a member the only one, opens it and checks what must hold then.
func alone(t *testing.T, config Config, records int, epoch int64) *Store {
	t.Helper()
	settled := func(tx *Tx) error { Hosts().Put(tx, &api.Host{Schema: 1, ID: "settled"}); return nil }
	if err := config.ForceNewCluster(t.Context(), settled); err != nil {
		t.Fatal(err)
	}
	config.Existing = true
	s := mustOpen(t, config)
	if n := hosts(t, s); n != records+1 {
		t.Errorf("%d hosts, want %d and the settled one", n, records)
	}
	put(t, s, "alone")
	if now, err := s.Epoch(t.Context()); err != nil || !RestoredBetween(epoch, now) {
		t.Errorf("epoch %d after %d, %v", now, epoch, err)
	}
	if members := s.Members(t.Context()); len(members) != 1 || members[0].Learner || !members[0].IsLeader {
		t.Errorf("members %+v", members)
	}
	if _, others, err := MemberIn(config.Dir); err != nil || len(others) > 0 {
		t.Errorf("others %v, %v", others, err)
	}
	return s
}

// TestSurvivorGoesOnAlone loses two of three voters for good. The third one refuses to go on alone while it runs and
// while the others have a majority; then it keeps all records, and takes in new members. A lost one that comes back is
// told so.
func TestSurvivorGoesOnAlone(t *testing.T) {
	t.Parallel()
	v := newVotes(t)
	all, configs := three(t, v)
	put(t, all[0], "x")
	put(t, all[0], "y")
	epoch, err := all[0].Epoch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	awaitOthers(t, configs[0].Dir, 2)
	if err := configs[0].ForceNewCluster(t.Context(), nil); !api.Busy.In(err) {
		t.Errorf("while it is open: %v", err)
	}
	all[0].Close()
	if err := configs[0].ForceNewCluster(t.Context(), nil); !api.Conflict.In(err) {
		t.Errorf("while the others answer: %v", err)
	}
	all[1].Close()
	if err := refusal(t, configs[0]); !api.Conflict.In(err) {
		t.Errorf("while one other answers, which makes two of three: %v", err)
	}
	all[2].Close()

	s := alone(t, configs[0], 2, epoch)
	defer s.Close()
	if _, err := Open(t.Context(), configs[1]); !errors.Is(err, ErrNotMember) {
		t.Errorf("a lost member that comes back: %v", err)
	}
	next := join(t, s, v.config(t, "d"))
	defer next.Close()
	if n := hosts(t, next); n != 4 {
		t.Errorf("a new member shows %d hosts, want 4", n)
	}
}

// TestFollowerGoesOnAlone loses the only voter. The member that followed it goes on with its copy.
func TestFollowerGoesOnAlone(t *testing.T) {
	t.Parallel()
	v := newVotes(t)
	configs := []Config{v.config(t, "a"), v.config(t, "b")}
	voter := mustOpen(t, configs[0])
	follower := join(t, voter, configs[1])
	put(t, voter, "x")
	if n := hosts(t, follower); n != 1 {
		t.Fatalf("%d hosts, want 1", n)
	}
	epoch, err := voter.Epoch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	follower.Close()
	if err := refusal(t, configs[1]); !api.Conflict.In(err) {
		t.Errorf("while the voter answers: %v", err)
	}
	voter.Close()
	s := alone(t, configs[1], 1, epoch)
	s.Close()
	if err := refusal(t, configs[1]); !api.Conflict.In(err) {
		t.Errorf("a second time: %v", err)
	}
}

// voterAndLearner returns two closed members. Both have one host record, and the voter has recorded its learner.
func voterAndLearner(t *testing.T, v *votes) (voter, learner Config) {
	t.Helper()
	voter = v.config(t, "a")
	learner = v.config(t, "b")
	a := mustOpen(t, voter)
	defer a.Close()
	b := join(t, a, learner)
	defer b.Close()
	put(t, a, "x")
	hosts(t, b)
	until(t, func() error {
		if replicated, err := voter.Replicated(); err != nil || replicated {
			return err
		}
		return api.Busy.Errorf("the learner is not recorded")
	})
	return voter, learner
}

// TestSlowVoterIsNotLost replaces the voter with a socket that never responds, like that of an overloaded process.
func TestSlowVoterIsNotLost(t *testing.T) {
	t.Parallel()
	voter, learner := voterAndLearner(t, newVotes(t))
	socket, err := net.Listen("tcp", strings.TrimPrefix(voter.Peer.URL, "https://"))
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	if err := refusal(t, learner); !api.Conflict.In(err) {
		t.Errorf("while the voter accepts connections: %v", err)
	}
}

// TestSupersededVoterLeaves starts the former voter after its learner has continued the site alone.
func TestSupersededVoterLeaves(t *testing.T) {
	t.Parallel()
	voter, learner := voterAndLearner(t, newVotes(t))
	alone(t, learner, 1, 1).Close()

	former := mustOpen(t, voter) // it cannot know yet
	successor := mustOpen(t, learner)
	if err := <-former.Failed(); !errors.Is(err, ErrNotMember) {
		t.Errorf("when the two reach each other: %v", err)
	}
	if _, err := former.Update(t.Context(), func(tx *Tx) error {
		Hosts().Put(tx, &api.Host{Schema: 1, ID: "late"})
		return nil
	}); err == nil {
		t.Error("the former voter accepts a write")
	}
	former.Close()
	if err := refusal(t, voter); !api.Conflict.In(err) {
		t.Errorf("a second survivor: %v", err)
	}
	successor.Close()
	if _, err := Open(t.Context(), voter); !errors.Is(err, ErrNotMember) {
		t.Errorf("a later start, while its successor is off: %v", err)
	}
	alone(t, voter, 1, 1).Close() // the successor is lost for good
}

// TestSupersededVoterRejoins starts the former voter while its successor runs. It never opens with its own data.
func TestSupersededVoterRejoins(t *testing.T) {
	t.Parallel()
	voter, learner := voterAndLearner(t, newVotes(t))
	successor := alone(t, learner, 1, 1)
	defer successor.Close()
	if _, err := Open(t.Context(), voter); !errors.Is(err, ErrNotMember) {
		t.Fatalf("the former voter: %v", err)
	}
	if err := MoveAside(voter.Dir, successor.now()); err != nil {
		t.Fatal(err)
	}
	rejoined := join(t, successor, voter)
	defer rejoined.Close()
	if n := hosts(t, rejoined); n != 3 {
		t.Errorf("%d hosts, want 3", n)
	}
}

// TestOnlyVoterGoesOnAlone loses the learner for good, after it has continued the site while the voter was off. Hosts
// accept the voter only if its epoch is raised.
func TestOnlyVoterGoesOnAlone(t *testing.T) {
	t.Parallel()
	voter, _ := voterAndLearner(t, newVotes(t))
	alone(t, voter, 1, 1).Close()
}

// TestDamagedVoterGivesUpLearner damages the log of the only voter. It leaves the data to its learner until an
// operator gives that up.
func TestDamagedVoterGivesUpLearner(t *testing.T) {
	t.Parallel()
	voter, _ := voterAndLearner(t, newVotes(t))
	logs, err := filepath.Glob(filepath.Join(voter.Dir, dataDir, "member/wal/*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	log, err := os.OpenFile(logs[0], os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if _, err := log.WriteAt([]byte("damaged in the middle"), 400); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), voter); !errors.Is(err, ErrNotMember) {
		t.Errorf("beside the learner: %v", err)
	}
	if err := voter.ForceNewCluster(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), voter); !errors.Is(err, ErrDamaged) {
		t.Errorf("without the learner: %v", err)
	}
}

// TestVoterWithLearnerIsNotLost deletes the data of the only voter. Its store counts as lost, which allows a restore
// from a backup, only after an operator has given up the learner's copy.
func TestVoterWithLearnerIsNotLost(t *testing.T) {
	t.Parallel()
	voter, learner := voterAndLearner(t, newVotes(t))
	if err := os.RemoveAll(filepath.Join(voter.Dir, dataDir)); err != nil {
		t.Fatal(err)
	}
	_, err := Open(t.Context(), voter)
	if !errors.Is(err, ErrNotMember) || errors.Is(err, ErrLost) || !strings.Contains(err.Error(), learner.Peer.URL) {
		t.Errorf("without data: %v", err)
	}
	if err := voter.ForceNewCluster(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), voter); !errors.Is(err, ErrLost) {
		t.Errorf("without the learner: %v", err)
	}
}
