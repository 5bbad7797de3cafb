package api

// RestoreChange is one effect of a restore, compared with the site's current state.
type RestoreChange struct {
	Kind string `json:"kind"` // type of the object: operator, host, site or receiver
	Name string `json:"name"` // name of the object
	// Effect of the restore on the object.
	Action string        `json:"action" enum:"removed,restored,changed,stays removed,kept"`
	Detail string        `json:"detail,omitempty"` // human-readable explanation
	Fields []FieldChange `json:"fields,omitempty"` // settings that change
	// Further consequences of the changed settings, such as a trial.
	Warnings []string `json:"warnings,omitempty"`
}

// Actions of a [RestoreChange].
const (
	RestoreRemoves = "removed"       // exists now, but not after the restore
	RestoreReturns = "restored"      // comes back from the backup
	RestoreChanges = "changed"       // exists before and after, with different values
	RestoreOmits   = "stays removed" // the record is in the backup, but was removed since
	RestoreKeeps   = "kept"          // keeps its current state, although the backup differs
)
