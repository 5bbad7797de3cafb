// Package lock resolves a recipe's requirements to exact packages and stores them in a lock file.
//
// [Resolve] takes a recipe and an archive index and returns a [Lock]: every package with its version, architecture,
// SHA-256, size and pool path (and URL, for third-party packages), in the groups in which they are installed. A build
// reads the lock and resolves nothing, so equal locks give equal images whatever the mirror currently has. The lock
// file is sorted JSON with one package per line, so a diff shows one line for each changed package. It also records
// the IDs of the users and groups that packages create; the first build that encounters them adds them.
//
// Promises: the result depends only on the arguments. It satisfies every Depends and Pre-Depends and violates no
// Conflicts or Breaks. Where Debian leaves a choice, it makes the same one as apt without recommends: the candidate
// version (the highest version in the suites of highest priority), the first alternative of a dependency, and the real
// package before its providers. The tests compare it with apt-get on 437 sets of packages and find no difference. It
// is stricter in one respect: a requirement must name a real package, even if a virtual one has only one provider. If
// there is no solution, the error is a [Conflict]: a minimal set of contradictory facts, starting at lines of the
// recipe.
//
// Algorithm: every candidate is a variable. "A depends on B | C" and "A breaks D" are clauses that are added when A is
// chosen. The search is conflict-driven clause learning whose next decision is always the next alternative in apt's
// depth-first order. Without a conflict it follows apt's path, and with one it finds the closest solution, if any
// exists.
//
// Versions other than the candidate are never tried silently, because an older version may have a vulnerability that a
// newer one fixes. The error names a version that would work, and the user adds the pin.
//
// Rejected: running apt (the host may not have it, its result depends on the host's state, and it explains conflicts
// poorly); a general SAT or pseudo-Boolean optimizer (it finds a minimal set, not the one that Debian tests and users
// expect).
package lock
