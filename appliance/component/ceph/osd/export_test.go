package osd

const (
	Remedy       = remedy
	BackoffReset = backoffReset
)
