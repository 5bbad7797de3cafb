package fault

import (
	"fmt"
	"time"
)

const manyRefused = 20 // requests within ten minutes

// access finds addresses from which somebody may be trying to get in.
func (f *findings) access() {
	f.knows(fromAccess, "access-refused-often")
	for address, n := range f.facts.Refused {
		if n >= manyRefused {
			f.add(fromAccess, "access-refused-often", "address/"+address, nil,
				fmt.Sprintf("%s was refused %d times within ten minutes", address, n))
		}
	}
}

// console finds the end of the certificate that was installed for the console. The site cannot renew it by itself.
func (f *findings) console() {
	f.wrong[Scope{fromConsole, "site"}] = nil
	if end := *f.facts.Console; !end.IsZero() {
		f.measure(fromConsole, "console-certificate-expiring", "site", nil, f.daysUntil(end),
			"the certificate of the console ends on "+end.UTC().Format(time.DateOnly))
	}
}
