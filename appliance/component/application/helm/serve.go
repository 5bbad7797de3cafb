package helm

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const maxOutput = 64 << 10 // bytes of Helm's error output that are kept, from its end

// Serve runs the job in input with the program helm, in a new directory below parent. postRenderer is the command that
// calls [PostRender]. If Helm fails, Serve writes the reason to output, and returns an error.
func Serve(parent string, postRenderer []string, input io.Reader, output io.Writer) error {
	dir, err := os.MkdirTemp(parent, "helm")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	j, err := unpack(dir, postRenderer, bufio.NewReader(input))
	if err != nil {
		return fmt.Errorf("cannot read the job of Helm: %w", err)
	}
	var diagnostics tail
	command := exec.Command("helm", j.arguments()...) // the unit's signals reach Helm, which then marks the release
	command.Dir = dir
	command.Stderr = &diagnostics
	command.Env = []string{
		"HOME=" + dir, "TMPDIR=" + dir, "KUBECONFIG=" + filepath.Join(dir, kubeconfigFile),
		"HELM_PLUGINS=" + filepath.Join(dir, "plugins"), "GOMEMLIMIT=768MiB",
	}
	err = command.Run()
	if exit, ran := errors.AsType[*exec.ExitError](err); ran {
		refusal, _ := os.ReadFile(filepath.Join(dir, refusalFile)) // it exists only after a refusal
		fmt.Fprintln(output, explain(exit, string(diagnostics.text), string(refusal)))
	}
	return err
}

// unpack writes the files of a job.
func unpack(dir string, postRenderer []string, input *bufio.Reader) (*Job, error) {
	line, err := input.ReadBytes('\n')
	if err != nil {
		return nil, err
	}
	j := &Job{}
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.UseNumber()
	if err := decoder.Decode(j); err != nil {
		return nil, err
	}
	chart, err := io.ReadAll(input)
	values, _ := json.Marshal(j.Values) // both were decoded from JSON
	rules, _ := json.Marshal(j.Rules)
	plugin, _ := json.Marshal(map[string]any{
		"apiVersion": "v1", "name": "roost", "version": "1.0.0", "type": "postrenderer/v1", "runtime": "subprocess",
		"runtimeConfig": map[string]any{
			"platformCommand": []any{map[string]any{"command": postRenderer[0], "args": postRenderer[1:]}},
		},
	})
	err = errors.Join(err, os.MkdirAll(filepath.Dir(filepath.Join(dir, pluginFile)), 0o700))
	for name, content := range map[string][]byte{
		chartFile: chart, valuesFile: values, kubeconfigFile: j.Kubeconfig, rulesFile: rules, pluginFile: plugin,
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	return j, err
}

// explain returns why Helm has failed. Its error follows its warnings.
func explain(exit *exec.ExitError, diagnostics, refusal string) string {
	if refusal != "" {
		return refusal
	}
	if _, reason, found := strings.Cut("\n"+diagnostics, "\nError: "); found {
		return strings.Join(strings.Fields(reason), " ")
	}
	return fmt.Sprintf("Helm has ended with %v; it may have exceeded its memory limit", exit)
}

// tail keeps the end of a stream.
type tail struct{ text []byte }

func (t *tail) Write(p []byte) (int, error) {
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-maxOutput):]
	return len(p), nil
}

// PostRender applies the rules of the job in the current directory to the manifests in input.
func PostRender(input io.Reader, output io.Writer) error {
	text, err := os.ReadFile(rulesFile)
	if err != nil {
		return err
	}
	var rules Rules
	if err := json.Unmarshal(text, &rules); err != nil {
		return err
	}
	if err = rules.Apply(input, output); err != nil {
		return errors.Join(err, os.WriteFile(refusalFile, []byte(err.Error()), 0o600))
	}
	return nil
}
