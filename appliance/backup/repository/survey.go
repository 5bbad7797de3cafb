package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
)

// survey collects the contents to which snapshots refer. It reads their directories, but no data of files.
type survey struct {
	*Repository
	lost   map[content.ID]bool // contents that are known to be damaged; may be nil
	intact map[object.ID]bool  // need no visit; may be nil

	visited map[object.ID]bool  // directories, and files with several contents
	used    map[content.ID]bool // true: it has been read, too
	// Contents that are lost, or belong to a directory or a list of contents that cannot be read.
	suspect []content.ID
	cause   error   // cause of the first damage
	victim  *record // a snapshot that has it
}

func (r *Repository) newSurvey(lost map[content.ID]bool) *survey {
	return &survey{Repository: r, lost: lost, visited: map[object.ID]bool{}, used: map[content.ID]bool{}}
}

// node is a directory or a file of a snapshot.
type node struct {
	id        object.ID
	directory bool
	snapshot  *record
}

// walk visits one level of all snapshots at a time, so that a request fetches many directories. It returns only errors
// that are no evidence of damage.
func (s *survey) walk(ctx context.Context, snapshots ...*record) error {
	var level []node
	for _, r := range snapshots {
		level = s.enqueue(level, node{r.root, r.directory, r})
	}
	for len(level) > 0 {
		var next []node
		needs := func(n node) (object.ID, int) { return n.id, 0 }
		err := readAhead(ctx, s.Repository, each(level), needs, func(ctx context.Context, n node) (err error) {
			next, err = s.visit(ctx, n, next)
			return err
		})
		if err != nil {
			return err
		}
		level = next
	}
	return nil
}

func (s *survey) enqueue(level []node, n node) []node {
	if s.visited[n.id] || s.intact[n.id] {
		return level
	}
	s.visited[n.id] = true
	return append(level, n)
}

// visit adds the contents of a node and of its small files, and appends its other entries to the next level.
func (s *survey) visit(ctx context.Context, n node, next []node) ([]node, error) {
	ids, failure := contentsOf(ctx, s.contents, n.id)
	var entries directory
	if failure == nil && n.directory {
		entries, failure = s.readDirectory(ctx, n.id)
	}
	if err := s.fail(ctx, n, failure); err != nil {
		return nil, err
	}
	if failure != nil {
		s.suspect = append(s.suspect, ids...)
	}
	for _, id := range ids {
		if err := s.use(ctx, n, id); err != nil {
			return nil, err
		}
		if n.directory && failure == nil {
			s.used[id] = true
		}
	}
	for _, e := range entries {
		id, _, direct := e.ObjectID.ContentID()
		if isDirectory := e.Type == snapshot.EntryTypeDirectory; isDirectory || !direct {
			next = s.enqueue(next, node{e.ObjectID, isDirectory, n.snapshot})
		} else if err := s.use(ctx, n, id); err != nil {
			return nil, err
		}
	}
	return next, nil
}

func (s *survey) use(ctx context.Context, n node, id content.ID) error {
	if _, seen := s.used[id]; seen {
		return nil
	}
	s.used[id] = false
	_, failure := s.contents.ContentInfo(ctx, id)
	if failure == nil && s.lost[id] {
		failure = errors.New("a pack is missing, truncated or overwritten")
		s.suspect = append(s.suspect, id)
	}
	if failure != nil {
		return s.fail(ctx, n, fmt.Errorf("chunk %v: %w", id, failure))
	}
	return nil
}

// fail records a failure as damage, unless it is nil or no evidence of that.
func (s *survey) fail(ctx context.Context, n node, failure error) error {
	if ctx.Err() != nil || errors.As(failure, &outage{}) {
		return cmp.Or(ctx.Err(), failure)
	}
	if failure != nil && s.cause == nil {
		s.cause = failure
		s.victim = n.snapshot
	}
	return nil
}

// contentSource is where kopia reads the contents of objects.
type contentSource interface {
	ContentInfo(context.Context, content.ID) (content.Info, error)
	GetContent(context.Context, content.ID) ([]byte, error)
	PrefetchContents(context.Context, []content.ID, string) []content.ID
}

// contentsOf returns the contents of an object. If its list of them is unreadable, it returns that with the error.
func contentsOf(ctx context.Context, from contentSource, id object.ID) ([]content.ID, error) {
	ids, err := object.VerifyObject(ctx, from, id)
	if list, indirect := id.IndexObjectID(); err != nil && indirect {
		ids, _ = contentsOf(ctx, from, list)
	}
	return ids, err
}
