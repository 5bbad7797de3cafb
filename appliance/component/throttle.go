package component

import (
	"sync"
	"time"
)

// throttleTime is how long the success of an expensive check remains valid.
const throttleTime = time.Minute

// Throttle skips expensive checks that have succeeded recently. The zero value is ready to use.
type Throttle struct {
	succeeded sync.Map // success, by the name of the check
}

type success struct {
	inputs string
	at     time.Time
}

// Check runs a check, unless it has succeeded with the same inputs within the last minute.
func (t *Throttle) Check(name, inputs string, now func() time.Time, check func() error) error {
	value, _ := t.succeeded.Load(name)
	if last, ok := value.(success); ok && last.inputs == inputs && now().Sub(last.at).Abs() < throttleTime {
		return nil
	}
	t.Forget(name)
	err := check()
	if err == nil {
		t.succeeded.Store(name, success{inputs, now()})
	}
	return err
}

// Forget makes the next call of a check run.
func (t *Throttle) Forget(name string) { t.succeeded.Delete(name) }

// Reset forgets all checks.
func (t *Throttle) Reset() { t.succeeded.Clear() }
