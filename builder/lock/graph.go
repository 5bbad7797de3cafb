package lock

import (
	"cmp"
	"context"
	"slices"

	"roost/builder/deb"
	"roost/builder/recipe"
)

// graph maps packages and relations to the solver's variables and clauses, and makes decisions in apt's order.
type graph struct {
	universe *universe
	solver   solver
	packages []*deb.Package // packages by variable
	number   map[*deb.Package]int
	needs    map[int][][]int // by chosen variable: for each dependency the variables that satisfy it, best first
	facts    []fact
	roots    []int // the requirements, in their order
	err      error // first error from parsing a package's fields
}

// fact is the meaning of a clause, kept to explain a conflict. Exactly one of requirement, needs and clash is set.
type fact struct {
	literals    []literal
	requirement *requirement // a package is required
	subject     int          // the package that has the dependency or the clash
	needs       *dependency  // subject needs one of these
	clash       *clash       // subject conflicts with or breaks this
}

// requirement is a package that must be installed.
type requirement struct {
	pkg   *deb.Package
	layer int             // index in the recipe's layers, or layerBase, layerKernel
	at    recipe.Position // zero for the base
}

const (
	layerBase   = -2
	layerKernel = -1
)

func newGraph(u *universe) *graph {
	g := &graph{universe: u, number: map[*deb.Package]int{}, needs: map[int][][]int{}}
	g.solver.expand = g.expand
	g.solver.decide = g.decide
	return g
}

func (g *graph) variable(p *deb.Package) int {
	v, ok := g.number[p]
	if !ok {
		v = len(g.packages)
		g.number[p] = v
		g.packages = append(g.packages, p)
		g.solver.grow(v + 1)
	}
	return v
}

// addFact records a fact and returns its clause.
func (g *graph) addFact(f fact) clause {
	g.facts = append(g.facts, f)
	return clause{literals: f.literals, fact: len(g.facts) - 1}
}

// resolve returns all packages that fulfill the requirements. As on apt's command line, their order matters where
// Debian leaves a choice.
func (g *graph) resolve(ctx context.Context, requirements []requirement) ([]*deb.Package, error) {
	g.want(requirements)
	core, ok := g.solver.solve()
	switch {
	case g.err != nil:
		return nil, g.err
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case !ok:
		return nil, g.conflict(minimal(g.facts, core))
	}
	var chosen []*deb.Package
	for _, v := range g.walk().reached {
		chosen = append(chosen, g.packages[v])
	}
	return chosen, nil
}

func (g *graph) want(requirements []requirement) {
	for i := range requirements {
		v := g.variable(requirements[i].pkg)
		g.solver.add(g.addFact(fact{literals: []literal{yes(v)}, requirement: &requirements[i]}))
		if !slices.Contains(g.roots, v) {
			g.roots = append(g.roots, v)
		}
	}
}

// expand returns the clauses for a chosen package's dependencies and clashes.
func (g *graph) expand(v int) []clause {
	p := g.packages[v]
	needs, err := g.universe.dependencies(p)
	if err != nil {
		g.err = cmp.Or(g.err, err)
	}
	clashes, err := g.universe.clashes(p)
	if err != nil {
		g.err = cmp.Or(g.err, err)
	}
	var clauses []clause
	for i := range needs {
		d := &needs[i]
		var solutions []int
		literals := []literal{no(v)}
		for _, s := range d.solutions {
			n := g.variable(s)
			solutions = append(solutions, n)
			literals = append(literals, yes(n))
		}
		if slices.Contains(solutions, v) {
			continue // a package that provides what it depends on
		}
		g.needs[v] = append(g.needs[v], solutions)
		clauses = append(clauses, g.addFact(fact{literals: literals, subject: v, needs: d}))
	}
	for i := range clashes {
		c := &clashes[i]
		clauses = append(clauses,
			g.addFact(fact{literals: []literal{no(v), no(g.variable(c.victim))}, subject: v, clash: c}))
	}
	return clauses
}

// decide returns the next alternative in apt's order.
func (g *graph) decide() (literal, bool) {
	if g.err != nil {
		return 0, false
	}
	w := g.walk()
	return yes(w.undecided), w.undecided != none
}

// walk is one pass of apt's depth-first search over the current assignment.
type walk struct {
	graph     *graph
	seen      map[int]bool
	reached   []int
	undecided int // the next package to decide on, or none if reached packages meet every dependency
}

// walk starts at the requirements, all of which count as chosen from the beginning, and follows every dependency that
// nothing reached so far meets to its first alternative that is not ruled out.
func (g *graph) walk() *walk {
	w := &walk{graph: g, seen: make(map[int]bool, len(g.packages)), undecided: none}
	for _, v := range g.roots {
		w.seen[v] = true
	}
	for _, v := range g.roots {
		if !w.visit(v) {
			break
		}
	}
	return w
}

func (w *walk) visit(v int) bool {
	w.reached = append(w.reached, v)
	for _, solutions := range w.graph.needs[v] {
		if slices.ContainsFunc(solutions, func(s int) bool { return w.seen[s] }) {
			continue
		}
		for _, s := range solutions {
			value := w.graph.solver.values[s]
			if value == isFalse {
				continue
			}
			if value == unassigned {
				w.undecided = s
				return false
			}
			w.seen[s] = true
			if !w.visit(s) {
				return false
			}
			break
		}
	}
	return true
}

// minimal drops facts from a core as long as the rest remains unsatisfiable.
func minimal(facts []fact, core []int) []int {
	slices.Sort(core)
	for i := len(core) - 1; i >= 0; i-- {
		if rest := slices.Delete(slices.Clone(core), i, i+1); !satisfiable(facts, rest) {
			core = rest
		}
	}
	return core
}

// satisfiable reports whether a subset of the facts is satisfiable, regardless of apt's preferences.
func satisfiable(facts []fact, some []int) bool {
	s := &solver{expand: func(int) []clause { return nil }}
	var variables []int
	for _, n := range some {
		s.add(clause{literals: facts[n].literals, fact: n})
		for _, l := range facts[n].literals {
			variables = append(variables, l.variable())
		}
	}
	s.decide = func() (literal, bool) {
		for _, v := range variables {
			if s.values[v] == unassigned {
				return no(v), true
			}
		}
		return 0, false
	}
	_, ok := s.solve()
	return ok
}
