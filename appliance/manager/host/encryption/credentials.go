package encryption

import (
	"bytes"
	"encoding/json"

	"roost/appliance/api"
)

// credentialsFile exists if an admin has permitted credentials in the header. It is not a field of the state, which
// release 0.4 would drop.
const credentialsFile = "encryption-credentials"

// Settings are the two forms of the settings for a [Record].
type Settings struct {
	Public          json.RawMessage
	WithCredentials json.RawMessage // for 802.1X and the proxy
}

func (a *Agent) permitCredentials(permit bool) error {
	if permit {
		return a.Files.Write(credentialsFile, nil)
	}
	return a.Files.Remove(credentialsFile)
}

// choose returns the settings for the header, and their description for [api.Encryption].Credentials.
func (a *Agent) choose(s Settings) (settings json.RawMessage, credentials string) {
	if bytes.Equal(s.Public, s.WithCredentials) {
		return s.Public, ""
	}
	if _, err := a.Files.Read(credentialsFile); err != nil {
		return s.Public, api.CredentialsOmitted
	}
	return s.WithCredentials, api.CredentialsIncluded
}
