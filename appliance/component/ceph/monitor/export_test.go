package monitor

const (
	ElectionTime = electionTime
	StallTime    = stallTime
)
