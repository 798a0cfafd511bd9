package admin

import (
	"fmt"
	"slices"

	"holon/configs"
	"holon/modules/registry"
)

// Catalogue is what GET /catalogue answers: all that a registry node of the cluster knows.
type Catalogue struct {
	Services []registry.Listing `json:"services"`
	Graph    []registry.Vertex  `json:"graph"`
}

// DependencyStatus is how a module or service stands, with all that it depends on.
type DependencyStatus struct {
	Name string `json:"name"`
	Kind string `json:"kind,omitempty"`
	// Ready says that it has an instance that works, and that all it depends on is ready.
	Ready bool `json:"ready"`
	// Healthy of its Instances get requests. Troubles say what is wrong with it or with some of them.
	Instances int      `json:"instances"`
	Healthy   int      `json:"healthy"`
	Problems  []string `json:"troubles,omitempty"`
	// AlreadyListed says that it stands above already, with what it depends on.
	AlreadyListed bool               `json:"again,omitempty"`
	Needs         []DependencyStatus `json:"needs,omitempty"`
}

// DependencyTree walks through the graph. What depends on itself is walked through once.
func (c Catalogue) DependencyTree(name string) DependencyStatus {
	return c.dependencyTree(name, make(map[string]bool))
}

// dependencyTree goes below a name. Seen are those it has been at, and whether they are ready, as far as that is known.
func (c Catalogue) dependencyTree(name string, readyByName map[string]bool) DependencyStatus {
	s := c.OwnStatus(name)
	if ready, visited := readyByName[name]; visited {
		s.Ready, s.AlreadyListed = ready, true
		return s
	}
	readyByName[name] = s.Ready
	defer func() { readyByName[name] = s.Ready }()
	i := slices.IndexFunc(c.Graph, func(v registry.Vertex) bool { return v.Name == name })
	if i < 0 {
		return s
	}
	for _, need := range c.Graph[i].DependsOn {
		dependency := c.dependencyTree(need, readyByName)
		s.Needs = append(s.Needs, dependency)
		s.Ready = s.Ready && dependency.Ready
	}
	return s
}

// maxListedProblems is how many instances are named that do not work.
const maxListedProblems = 5

// OwnStatus is how it stands by itself.
func (c Catalogue) OwnStatus(name string) DependencyStatus {
	s := DependencyStatus{Name: name}
	i := slices.IndexFunc(c.Services, func(x registry.Listing) bool { return x.Name == name })
	if i < 0 {
		s.Problems = []string{"no instance of it is running"}
		var names []string
		for _, service := range c.Services {
			names = append(names, service.Name)
		}
		if near := configs.Nearest(name, names); near != "" {
			s.Problems[0] += "  (did you mean " + near + "?)"
		}
		return s
	}
	for _, in := range c.Services[i].Instances {
		s.Kind = in.Kind
		s.Instances++
		if in.Healthy() {
			s.Healthy++
		}
		if text := instanceProblem(in); text != "" && len(s.Problems) < maxListedProblems {
			s.Problems = append(s.Problems, text)
		}
	}
	s.Ready = s.Healthy > 0
	return s
}

// instanceProblem says what is wrong with an instance, "" for nothing.
func instanceProblem(in registry.Instance) string {
	subject := in.ID
	if in.Node != "" {
		subject = "node " + in.Node
	}
	switch {
	case in.Health.Status == registry.Failing:
		return fmt.Sprintf("%s is failing: %s", subject, in.Health.Reason)
	case in.State != "ready":
		return fmt.Sprintf("%s is %s", subject, in.State)
	default:
		return ""
	}
}
