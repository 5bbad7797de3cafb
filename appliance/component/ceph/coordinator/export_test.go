package coordinator

import "context"

const QuietTime = quietTime

// RevokeUsers removes the users of forgotten hosts.
func RevokeUsers(ctx context.Context, t *Term) error {
	return (&hostRemover{Term: t, revoked: map[string]bool{}}).revokeUsers(ctx)
}
