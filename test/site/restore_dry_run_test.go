package site

import "testing"

// TestDryRunOfRestoreNeedsTheSite checks that a dry run succeeds only if the site has planned the restore.
func TestDryRunOfRestoreNeedsTheSite(t *testing.T) {
	m := &member{refusing: newRefusing(t)}
	m.saveContext()
	m.as("ann")
	m.run("site backup $/lab.backup")
	m.run("site restore $/lab.backup --dry-run", "Nothing was changed")
	m.run("operator add bob --role operator --file $/bob.json")
	m.run("! site restore $/lab.backup --dry-run --site $/bob.json", "needs the role admin")
}
