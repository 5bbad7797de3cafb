package api

// RestoreChange is one effect of a restore, compared with the site's present state.
type RestoreChange struct {
	Kind   string        `json:"kind"` // operator, host, site or receiver
	Name   string        `json:"name"`
	Action string        `json:"action"`           // one of the constants below
	Detail string        `json:"detail,omitempty"` // for people
	Fields []FieldChange `json:"fields,omitempty"` // of settings that change
}

// Actions of a [RestoreChange].
const (
	RestoreRemoves = "removed"       // it exists now, and not after the restore
	RestoreReturns = "restored"      // it comes back from the backup
	RestoreChanges = "changed"       // it exists before and after, with other values
	RestoreOmits   = "stays removed" // the backup has it, but it was removed since
	RestoreKeeps   = "kept"          // it stays as it is now, although the backup differs
)
