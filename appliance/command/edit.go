package command

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/configfile"
	"roost/appliance/spec/document"
	"roost/images/charset"
	"roost/images/filesystem"
	"roost/images/userfile"
)

// headerPrefix starts the comment lines that roost writes above the edited text.
const headerPrefix = "#: "

// editConfig opens the configuration of subject in the operator's editor, and reopens it until apply accepts it or the
// operator saves it unchanged. verb is the command that accepts such a file.
func editConfig[T any](c *cobra.Command, have *T, subject, verb string, apply func(*T) error) error {
	var b bytes.Buffer
	if err := userfile.WriteYAML(&b, have); err != nil {
		return err
	}
	path, err := createDraft()
	if err != nil {
		return err
	}
	text := b.Bytes()
	applyErr := error(nil)
	for {
		edited, err := openEditor(c, path, subject, text, applyErr)
		if err != nil {
			return err
		}
		if bytes.Equal(edited, text) {
			if applyErr != nil {
				return fmt.Errorf("%w\nyour changes are in %s; apply them with %s --replace --file",
					applyErr, path, verb)
			}
			fmt.Fprintln(c.ErrOrStderr(), "Nothing was changed.")
			return os.Remove(path)
		}
		text = edited
		applyErr = applyText(c, edited, apply)
		if applyErr == nil {
			return os.Remove(path)
		}
		if !api.Invalid.In(applyErr) && !isParseError(applyErr) {
			return fmt.Errorf("%w\nyour changes are in %s", applyErr, path) // another edit cannot fix this
		}
	}
}

// parseError is an error in the text that the operator wrote.
type parseError struct{ error }

func isParseError(err error) bool {
	var m *parseError
	return errors.As(err, &m)
}

func applyText[T any](c *cobra.Command, text []byte, apply func(*T) error) error {
	want := new(T)
	if err := document.Read(text, want); err != nil {
		return &parseError{fmt.Errorf("cannot read configuration: %w", err)}
	}
	configfile.WarnOfMisreads(c.ErrOrStderr(), "configuration", text, want)
	return document.Locate(text, apply(want))
}

// createDraft creates the file to edit. Only the operator can read it, because it may contain passwords.
func createDraft() (path string, err error) {
	file, err := filesystem.CreateTemp("", "roost-config-*.yaml")
	if err != nil {
		return "", fmt.Errorf("cannot edit configuration: %w", err)
	}
	return file.Name(), file.Close()
}

// openEditor lets the operator edit text. The header shows applyErr, if any, and is removed from the result.
func openEditor(c *cobra.Command, path, subject string, text []byte, applyErr error) ([]byte, error) {
	var b bytes.Buffer
	b.WriteString(headerPrefix + "Configuration of " + subject + ". Save and quit to apply it.\n")
	if applyErr != nil {
		for line := range strings.Lines(applyErr.Error()) {
			b.WriteString(headerPrefix + strings.TrimRight(line, "\n") + "\n")
		}
	}
	b.Write(text)
	if err := filesystem.WriteFile(path, b.Bytes(), 0o600); err != nil {
		return nil, fmt.Errorf("cannot edit configuration: %w", err)
	}
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), defaultEditor)
	run := editorCommand(c.Context(), editor, path)
	run.Stdin = cli.RawInput(c)
	run.Stdout = c.OutOrStdout()
	run.Stderr = c.ErrOrStderr()
	if err := run.Run(); err != nil {
		return nil, fmt.Errorf("cannot edit configuration with %s: %w; set EDITOR to an installed editor", editor, err)
	}
	edited, err := userfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("cannot edit configuration: %w", err)
	}
	return stripHeader(edited), nil
}

// stripHeader converts text to UTF-8 and removes the header.
func stripHeader(text []byte) []byte {
	plain := charset.Decode(text)
	for bytes.HasPrefix(plain, []byte(headerPrefix)) {
		_, plain, _ = bytes.Cut(plain, []byte("\n"))
	}
	return plain
}
