package settings

import (
	"errors"
	"strings"

	"holon/cmd/internal/program"
	"holon/configs/runtime/loader"
)

// refuseFormerModuleVariables returns an error for each variable that has the former name of a module, if that leaves a setting at its
// default. Both names may be set, as the release before needs the old one.
func (s *Settings) refuseFormerModuleVariables() error {
	var errs []error
	for _, m := range s.Program.Modules {
		if m.Heritage.RenamedFrom == "" {
			continue
		}
		for _, key := range s.Known() {
			setting, isOwn := strings.CutPrefix(key, m.Name+".")
			former := loader.VariableOf(m.Heritage.RenamedFrom + "." + setting)
			if !isOwn || program.Getenv(s.Sources.Env, former) == "" || s.isSet(key) {
				continue
			}
			errs = append(errs, &loader.Error{
				Origin:  loader.Origin{Layer: loader.FromEnv, Name: former},
				Message: "module " + m.Heritage.RenamedFrom + " is now called " + m.Name, Hint: "set the variable " + loader.VariableOf(key),
			})
		}
	}
	return errors.Join(errs...)
}

// isSet reports whether the user has set a setting, or the secret whose file the key names.
func (s *Settings) isSet(key string) bool {
	secret := strings.TrimSuffix(key, "_file")
	return s.Origin(key).Layer != loader.FromDefault || s.Origin(secret).Layer != loader.FromDefault
}
