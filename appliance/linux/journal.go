package linux

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"

	"roost/images/subprocess"
)

// Journal returns the last n lines of a boot's journal, oldest first, and the ID of that boot. boot is the kernel's
// boot ID, or "" for the most recent earlier boot that has a journal. It runs journalctl, because no Go reader keeps
// up with the journal's file format.
func (m Machine) Journal(ctx context.Context, boot string, n int) (lines []string, id string, err error) {
	if boot == "" {
		boot = "-1"
	}
	command := exec.CommandContext(ctx, "journalctl", "--boot="+boot, "--lines="+strconv.Itoa(n), "--output=json",
		"--no-pager", "--quiet")
	out, err := subprocess.Output(command)
	if err != nil {
		return nil, "", fmt.Errorf("cannot read journal of boot %s: %w", boot, err)
	}
	return parseJournal(bytes.NewReader(out))
}

// parseJournal parses journalctl's JSON output, one entry per line (systemd.journal-fields(7)). MESSAGE is a string,
// an array of bytes if it is not UTF-8, or null if it is too long.
func parseJournal(r io.Reader) (lines []string, id string, err error) {
	scanner := bufio.NewScanner(r)
	scanner.Buffer(make([]byte, 0, 64<<10), 16<<20)
	for scanner.Scan() {
		if len(bytes.TrimSpace(scanner.Bytes())) == 0 {
			continue
		}
		entry := map[string]json.RawMessage{}
		if err := json.Unmarshal(scanner.Bytes(), &entry); err != nil {
			return lines, id, fmt.Errorf("cannot read journal: %w", err)
		}
		id = text(entry["_BOOT_ID"])
		source := text(entry["SYSLOG_IDENTIFIER"])
		if source == "" {
			source = text(entry["_COMM"])
		}
		lines = append(lines, source+": "+text(entry["MESSAGE"]))
	}
	if err := scanner.Err(); err != nil {
		return lines, id, fmt.Errorf("cannot read journal: %w", err)
	}
	return lines, id, nil
}

func text(raw json.RawMessage) string {
	var s string
	if json.Unmarshal(raw, &s) == nil {
		return s
	}
	var numbers []int
	if json.Unmarshal(raw, &numbers) != nil {
		return ""
	}
	b := make([]byte, 0, len(numbers))
	for _, n := range numbers {
		b = append(b, byte(n))
	}
	return strings.ToValidUTF8(string(b), "\uFFFD")
}
