package lock

// The solver uses conflict-driven clause learning (Marques-Silva and Sakallah, GRASP, 1996; first unique implication
// point). It handles only variables and clauses; the graph defines their meaning. It scans entire occurrence lists
// instead of watching two literals, because a resolution has only a few thousand short clauses, and plain lists allow
// adding clauses during the search.

// literal is a variable (a candidate package) or its negation.
type literal int32

func yes(v int) literal           { return literal(v << 1) }
func no(v int) literal            { return literal(v<<1 | 1) }
func (l literal) variable() int   { return int(l >> 1) }
func (l literal) negate() literal { return l ^ 1 }

// value of a variable or literal.
type value int8

const (
	unassigned value = iota
	isTrue
	isFalse
)

// clause is satisfied if one of its literals is true.
type clause struct {
	literals []literal
	fact     int   // index of its fact; none for a learned clause
	parents  []int // for a learned clause, the clauses it is derived from
}

const none = -1

type solver struct {
	expand func(v int) []clause   // returns the clauses that apply once v is chosen; called once per variable
	decide func() (literal, bool) // returns the next decision, or false if all are made

	clauses  []clause
	occurs   [][]int // by literal, the clauses that contain it
	values   []value // values by variable
	levels   []int
	reasons  []int // clause that forced the variable, or none
	expanded []bool
	trail    []literal
	limits   []int // length of the trail at each decision
	head     int   // index of the first unpropagated literal in the trail
}

// grow makes room for n variables.
func (s *solver) grow(n int) {
	for len(s.values) < n {
		s.values = append(s.values, unassigned)
		s.levels = append(s.levels, 0)
		s.reasons = append(s.reasons, none)
		s.expanded = append(s.expanded, false)
		s.occurs = append(s.occurs, nil, nil)
	}
}

func (s *solver) value(l literal) value {
	v := s.values[l.variable()]
	if v == unassigned || l&1 == 0 {
		return v
	}
	return isTrue + isFalse - v
}

// add adds a clause and returns its index.
func (s *solver) add(c clause) int {
	n := len(s.clauses)
	s.clauses = append(s.clauses, c)
	for _, l := range c.literals {
		s.grow(l.variable() + 1)
		s.occurs[l] = append(s.occurs[l], n)
	}
	return n
}

// solve assigns values until decide has no decision left. On failure it returns an unsatisfiable core of facts.
func (s *solver) solve() (core []int, ok bool) {
	for n := range s.clauses { // clauses given beforehand
		if conflict := s.check(n); conflict != none {
			return s.core(conflict), false
		}
	}
	for {
		conflict := s.propagate()
		if conflict == none {
			l, more := s.decide()
			if !more {
				return nil, true
			}
			s.limits = append(s.limits, len(s.trail))
			s.assign(l, none)
			continue
		}
		if len(s.limits) == 0 {
			return s.core(conflict), false
		}
		s.learn(conflict)
	}
}

func (s *solver) assign(l literal, reason int) {
	v := l.variable()
	s.grow(v + 1)
	s.values[v] = isTrue
	if l&1 == 1 {
		s.values[v] = isFalse
	}
	s.levels[v] = len(s.limits)
	s.reasons[v] = reason
	s.trail = append(s.trail, l)
}

// propagate performs unit propagation and returns a violated clause, or none.
func (s *solver) propagate() int {
	for s.head < len(s.trail) {
		l := s.trail[s.head]
		s.head++
		for _, n := range s.occurs[l.negate()] {
			if conflict := s.check(n); conflict != none {
				return conflict
			}
		}
		if v := l.variable(); l&1 == 0 && !s.expanded[v] {
			s.expanded[v] = true
			first := len(s.clauses)
			for _, c := range s.expand(v) {
				s.add(c)
			}
			for n := first; n < len(s.clauses); n++ {
				if conflict := s.check(n); conflict != none {
					return conflict
				}
			}
		}
	}
	return none
}

// check returns clause n if it is violated. If it has exactly one unassigned literal, check assigns it.
func (s *solver) check(n int) int {
	last := literal(0)
	count := 0
	for _, l := range s.clauses[n].literals {
		switch s.value(l) {
		case isTrue:
			return none
		case unassigned:
			last = l
			count++
		}
	}
	switch count {
	case 0:
		return n
	case 1:
		s.assign(last, n)
	}
	return none
}

// learn derives a clause from a conflict, backjumps to the level at which it becomes unit, and asserts its literal.
func (s *solver) learn(conflict int) {
	level := len(s.limits)
	seen := map[int]bool{}
	parents := []int{conflict}
	var learned []literal // of lower levels; the asserting literal is put in front
	back := 0
	pending := 0
	at := len(s.trail)
	reason := conflict
	var uip literal
	for {
		for _, l := range s.clauses[reason].literals {
			v := l.variable()
			if seen[v] || s.value(l) == isTrue {
				continue
			}
			seen[v] = true
			switch {
			case s.levels[v] == level:
				pending++
			case s.levels[v] == 0:
				parents = append(parents, s.reasons[v])
			default:
				learned = append(learned, l)
				back = max(back, s.levels[v])
			}
		}
		for at--; !seen[s.trail[at].variable()] || s.levels[s.trail[at].variable()] != level; at-- {
		}
		uip = s.trail[at]
		pending--
		if pending == 0 {
			break
		}
		reason = s.reasons[uip.variable()]
		parents = append(parents, reason)
	}
	s.backTo(back)
	n := s.add(clause{append([]literal{uip.negate()}, learned...), none, parents})
	s.assign(uip.negate(), n)
}

// backTo undoes all assignments after a decision level.
func (s *solver) backTo(level int) {
	for len(s.trail) > s.limits[level] {
		last := len(s.trail) - 1
		s.values[s.trail[last].variable()] = unassigned
		s.trail = s.trail[:last]
	}
	s.limits = s.limits[:level]
	s.head = len(s.trail)
}

// core collects the facts behind a conflict at level 0.
func (s *solver) core(conflict int) []int {
	var core []int
	seen := map[int]bool{}
	queue := []int{conflict}
	for len(queue) > 0 {
		n := queue[0]
		queue = queue[1:]
		if n == none || seen[n] {
			continue
		}
		seen[n] = true
		if s.clauses[n].fact != none {
			core = append(core, s.clauses[n].fact)
		}
		queue = append(queue, s.clauses[n].parents...)
		for _, l := range s.clauses[n].literals {
			if v := l.variable(); s.values[v] != unassigned && s.levels[v] == 0 {
				queue = append(queue, s.reasons[v])
			}
		}
	}
	return core
}
