package encryption

import (
	"bytes"
	"encoding/json"

	"roost/appliance/api"
)

// credentialsFile has an admin's choice, [api.CredentialsIncluded] or [api.CredentialsOmitted]. It is not a field of
// the state, which release 0.4 would drop.
const credentialsFile = "encryption-credentials"

// Settings are the two forms of the settings for a [Record].
type Settings struct {
	Public          json.RawMessage
	WithCredentials json.RawMessage // settings with credentials for 802.1X and the proxy
}

func (a *Agent) permitCredentials(permit bool) error {
	if permit {
		return a.Files.Write(credentialsFile, []byte(api.CredentialsIncluded))
	}
	return a.Files.Write(credentialsFile, []byte(api.CredentialsOmitted))
}

// choose returns the settings for the header, and their description for [api.Encryption].Credentials.
func (a *Agent) choose(s Settings) (settings json.RawMessage, credentials string) {
	if bytes.Equal(s.Public, s.WithCredentials) {
		return s.Public, ""
	}
	choice, _ := a.Files.Read(credentialsFile) // missing at first
	switch string(choice) {
	case api.CredentialsIncluded:
		return s.WithCredentials, api.CredentialsIncluded
	case api.CredentialsOmitted:
		return s.Public, api.CredentialsOmitted
	}
	return s.Public, api.CredentialsUndecided
}
