package catalogue

import (
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

//go:embed introduction.txt
var introduction string

// Markdown returns the reference page of the kinds: an introduction, then an index and the descriptions for each area.
// Kinds that no source raises yet are only listed at the end. Links are relative to docs/reference.
func Markdown(kinds []Kind) string {
	p := &page{listed: map[string]bool{}}
	var areas []string
	byArea := map[string][]Kind{}
	var planned []Kind
	for _, k := range kinds {
		if k.Planned {
			planned = append(planned, k)
			continue
		}
		if !slices.Contains(areas, k.Area) {
			areas = append(areas, k.Area)
		}
		byArea[k.Area] = append(byArea[k.Area], k)
		p.listed[k.ID] = true
	}
	p.WriteString(introduction + "\n## Areas\n\n")
	for _, area := range areas {
		fmt.Fprintf(p, "- [%s](#%s)\n", area, strings.ToLower(strings.ReplaceAll(area, " ", "-")))
	}
	for _, area := range areas {
		fmt.Fprintf(p, "\n## %s\n\n| Kind | Title | Severity |\n|---|---|---|\n", area)
		for _, k := range byArea[area] {
			fmt.Fprintf(p, "| %s | %s | %s |\n", p.link(k.ID), k.Title, k.Levels())
		}
		for _, k := range byArea[area] {
			p.describe(k)
		}
	}
	if len(planned) > 0 {
		p.WriteString("\n## Planned kinds\n\nThese IDs are reserved. This release does not raise them.\n\n")
		p.WriteString("| Kind | Title |\n|---|---|\n")
		for _, k := range planned {
			fmt.Fprintf(p, "| `%s` | %s |\n", k.ID, k.Title)
		}
	}
	return p.String()
}

// page is the reference page while it is written.
type page struct {
	strings.Builder
	listed map[string]bool // IDs of the kinds that have a section
}

// link formats the ID of a kind as code, linked to its section if it has one.
func (p *page) link(id string) string {
	if !p.listed[id] {
		return "`" + id + "`"
	}
	return fmt.Sprintf("[`%s`](#%[1]s)", id)
}

// kindID matches the IDs in the facts that list related kinds.
var kindID = regexp.MustCompile(`[a-z]+(-[a-z]+)+`)

// describe writes the section of one kind.
func (p *page) describe(k Kind) {
	fmt.Fprintf(p, "\n### %s\n\n**%s.** %s %s\n\n", k.ID, k.Title, k.Means, k.Effect)
	for i, step := range k.Remedy {
		if step.Run == "" {
			fmt.Fprintf(p, "%d. %s\n", i+1, step.Do)
			continue
		}
		fmt.Fprintf(p, "%d. %s: `%s`\n", i+1, strings.TrimSuffix(step.Do, "."), step.Run)
	}
	if command := k.Access(); command != "" {
		fmt.Fprintf(p, "\nFor credentials, see `%s --help`.\n", command)
	}
	p.WriteString("\n")
	for _, f := range k.facts() {
		if slices.Contains([]string{causedByLabel, causesLabel, neverHidesLabel}, f.name) {
			f.text = kindID.ReplaceAllStringFunc(f.text, p.link)
		}
		fmt.Fprintf(p, "- %s: %s\n", f.name, f.text)
	}
	if k.Mandatory() {
		p.WriteString("- Cannot be switched off\n")
	}
}
