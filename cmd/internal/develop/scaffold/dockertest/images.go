package dockertest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Image is an image that Compose has built.
type Image struct {
	// Project is the label that Compose gives its builds. Version is the build's argument VERSION.
	ID, Project, Version string
	// Content belongs to the Backend.
	Content any

	created time.Time
}

// Images are the images of one host, which all projects share.
type Images struct {
	// Names has each image under its names, in the form REPOSITORY:TAG. An image without a name is gone.
	Names map[string]*Image
}

// Find returns the image with a name or an ID, or nil.
func (s Images) Find(reference string) *Image {
	for name, image := range s.Names {
		if name == withTag(reference) || image.ID == reference {
			return image
		}
	}
	return nil
}

func withTag(name string) string {
	if strings.Contains(name, ":") {
		return name
	}
	return name + ":latest"
}

func (s Images) tag(reference, name string) error {
	image := s.Find(reference)
	if image == nil {
		return fmt.Errorf("no such image: %s", reference)
	}
	s.Names[withTag(name)] = image
	return nil
}

// run runs a subcommand of "docker image".
func (s Images) run(t *testing.T, args []string, containers []*Container) (string, error) {
	t.Helper()
	reference := args[len(args)-1]
	if args[0] == "ls" {
		return s.list(t, reference, flagValue(args, "--filter"), flagValue(args, "--format")), nil
	}
	image := s.Find(reference)
	if image == nil {
		return "", fmt.Errorf("no such image: %s", reference)
	}
	if args[0] == "inspect" {
		return render(t, flagValue(args, "-f"), map[string]any{
			"Id": image.ID, "Created": image.created.Format(time.RFC3339), "Config": map[string]any{"Labels": map[string]string{projectLabel: image.Project}},
		}), nil
	}
	require.Equal(t, []string{"rm", reference}, args)
	delete(s.Names, reference)
	isInUse := slices.ContainsFunc(containers, func(c *Container) bool { return c.Image == image })
	if isInUse && s.Find(image.ID) == nil {
		s.Names[reference] = image
		return "", fmt.Errorf("a container uses %s", reference)
	}
	return "", nil
}

func (s Images) list(t *testing.T, repository, filter, format string) (out string) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(s.Names)) {
		image := s.Names[name]
		tag, isOfRepository := strings.CutPrefix(name, repository+":")
		if isOfRepository && (filter == "" || filter == "label="+projectLabel+"="+image.Project) {
			out += render(t, format, map[string]any{"Tag": tag, "ID": image.ID})
		}
	}
	return out
}

// flagValue returns the argument after a flag, or "" if the flag is missing.
func flagValue(args []string, flag string) string {
	if i := slices.Index(args, flag); i >= 0 {
		return args[i+1]
	}
	return ""
}
