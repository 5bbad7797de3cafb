package document

import (
	"fmt"
	"regexp"

	"go.yaml.in/yaml/v3"

	"roost/images/yamlerror"
)

var (
	standardTag  = regexp.MustCompile(`^!!(str|int|float|bool|null|timestamp|binary|seq|map|merge)$`)
	tightComment = regexp.MustCompile(`^#\S`)
)

// checkUnquoted refuses a text of which YAML would drop all or a part, because it begins with a special character. A
// password would then count as omitted, and the stored one be kept. The error does not repeat the text.
func checkUnquoted(root *yaml.Node) error {
	aliased := map[*yaml.Node]bool{}
	walk(root, &yaml.Node{}, func(n, _ *yaml.Node) { aliased[n.Alias] = true })
	var err error
	walk(root, &yaml.Node{}, func(n, key *yaml.Node) {
		secret := isSecret(key.Value)
		empty := n.Kind == yaml.ScalarNode && n.Value == "" && n.Style == 0
		var problem string
		switch {
		case n.Style&yaml.TaggedStyle != 0 && !standardTag.MatchString(n.Tag):
			problem = "! is a YAML tag"
		case n.Anchor != "" && !aliased[n] && (empty || secret):
			problem = "& is a YAML anchor"
		case secret && empty && tightComment.MatchString(key.LineComment+n.LineComment):
			problem = "# is a YAML comment"
		}
		if problem != "" && err == nil {
			err = fmt.Errorf("line %d: a value that begins with %s; %s", n.Line, problem, yamlerror.QuoteHint)
		}
	})
	return err
}

// walk calls visit for each node, with its key. That is an empty node unless it is the value of a mapping.
func walk(n, key *yaml.Node, visit func(n, key *yaml.Node)) {
	visit(n, key)
	for i, child := range n.Content {
		key = (&yaml.Node{})
		if n.Kind == yaml.MappingNode && i%2 == 1 {
			key = n.Content[i-1]
		}
		walk(child, key, visit)
	}
}
