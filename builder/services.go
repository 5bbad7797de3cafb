package builder

import (
	"encoding/json"

	"roost/builder/recipe"
	"roost/images"
)

// serviceFiles returns the definitions of the service groups, and a drop-in for each of their units. With that, no
// socket, timer or other unit can start it on a host without an instance, even before roostd runs.
func serviceFiles(r *recipe.Recipe, file func(string, []byte) recipe.File) ([]recipe.File, error) {
	if len(r.Services) == 0 {
		return nil, nil
	}
	list, err := json.Marshal(r.Services)
	files := []recipe.File{file(images.ServicesPath, append(list, '\n'))}
	for _, s := range r.Services {
		for _, u := range s.Units {
			files = append(files, file("/usr/lib/systemd/system/"+u.Unit+".d/90-roost-instance.conf",
				[]byte("[Unit]\nConditionPathExists="+s.EnvironmentFile()+"\n")))
		}
	}
	return files, err
}
