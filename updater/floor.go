package updater

import (
	"maps"

	"roost/images"
)

// floor returns the rollback floor after a commit. It is the floor of the release, capped at the fallback version.
func floor(s State) images.Version {
	next := s.Target.Update.RollbackFloor
	if !s.changesRecipe() && s.From.Version != "" && next.Compare(s.From.Version) > 0 {
		next = s.From.Version
	}
	return higher(next, s.Floor)
}

// floorOf returns the rollback floor of a recipe. other means that the host runs a different recipe.
func (s State) floorOf(recipe string, other bool) images.Version {
	if other {
		return s.Floors[recipe]
	}
	return higher(s.Floors[recipe], s.Floor)
}

// withFloorOf stores the floor under the name of the recipe that the host may leave. Versions of different recipes are
// not comparable, and switching to another recipe and back must not bypass the floor.
func (s State) withFloorOf(recipe string) State {
	if s.Floor == "" {
		return s
	}
	floors := map[string]images.Version{}
	maps.Copy(floors, s.Floors)
	floors[recipe] = higher(floors[recipe], s.Floor)
	s.Floor = ""
	s.Floors = floors
	return s
}

// higher returns the higher of two floors. An empty version means no floor.
func higher(a, b images.Version) images.Version {
	if a == "" || b != "" && a.Compare(b) < 0 {
		return b
	}
	return a
}
