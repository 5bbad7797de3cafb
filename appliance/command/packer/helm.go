package packer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/spec"
	"roost/images/subprocess"
)

// kubernetesVersion is the version for which charts are rendered. Helm's default depends on how it was built.
const kubernetesVersion = "v1.37.1"

// Helm is the path of the program helm.
type Helm string

// FindHelm returns the operator's helm.
func FindHelm() (Helm, error) {
	path, err := exec.LookPath("helm")
	if err != nil {
		return "", errors.New("cannot find the program helm, which renders the chart; install Helm 3 or 4 from " +
			"https://helm.sh, and add it to PATH")
	}
	return Helm(path), nil
}

// run returns the output of helm. Its error has only Helm's own messages.
func (h Helm) run(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, string(h), args...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Env = append(cmd.Environ(), "HELM_DEBUG=false") // it would print the values
	out, err := subprocess.Output(cmd)
	if failure, ok := errors.AsType[*subprocess.Error](err); ok && failure.Messages != "" {
		text := strings.TrimSuffix(failure.Messages, "Use --debug flag to render out invalid YAML")
		return nil, errors.New(strings.TrimPrefix(strings.TrimSpace(text), "Error: "))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot run %s: %w", h, err)
	}
	return out, nil
}

// render returns the objects of a chart, with its hooks and CRDs.
func (h Helm) render(ctx context.Context, c *Chart, v Variant, files []string, flags ...string) ([]byte, error) {
	values, _ := json.Marshal(v.Application.HelmValues()) // they were decoded from JSON
	args := slices.Concat([]string{
		"template", "--include-crds", "--kube-version=" + kubernetesVersion,
		"--namespace=" + v.Application.NamespaceOf(v.Name), "--values=-",
	}, flags)
	for _, file := range files { // Helm reads the value as CSV
		args = append(args, `--values="`+strings.ReplaceAll(file, `"`, `""`)+`"`)
	}
	out, err := h.run(ctx, values, append(args, "--", v.Name, c.file)...)
	if err == nil {
		return out, nil
	}
	with := ""
	if v.Source != "" {
		with = " with the values of " + v.Source
	}
	return nil, fmt.Errorf("cannot render %s%s: %s; give stand-ins for secret or missing values with --values",
		c.Name, with, redact(err.Error(), v.Application))
}

// redact removes secret values from a message. A schema or a template may quote one that it refuses.
func redact(text string, a spec.Application) string {
	var secrets []string
	for _, s := range a.SecretValues {
		quoted := strconv.Quote(s.Password)
		escaped := quoted[1 : len(quoted)-1]
		secrets = append(secrets, s.Password, escaped, strings.NewReplacer(`\"`, `"`, `'`, `\'`).Replace(escaped))
	}
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "(secret)")
		}
	}
	return text
}
