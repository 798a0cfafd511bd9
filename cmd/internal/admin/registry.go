package admin

import (
	"fmt"
	"slices"

	"holon/configs/runtime/settingtext"
	"holon/modules/registry"
)

// ServiceCatalogue has all modules and services in the registry, and their dependencies. GET /catalogue returns it.
type ServiceCatalogue struct {
	Services []registry.Listing `json:"services"`
	Graph    []registry.Vertex  `json:"graph"`
}

// DependencyStatus is the readiness of a module or service. Needs has the readiness of its dependencies.
type DependencyStatus struct {
	Name string `json:"name"`
	Kind string `json:"kind,omitempty"`
	// Ready is true if the module or service has a healthy instance, and all its dependencies are ready.
	Ready bool `json:"ready"`
	// Instances counts all instances. Healthy counts the instances that get requests. Problems describes missing or unhealthy
	// instances.
	Instances int      `json:"instances"`
	Healthy   int      `json:"healthy"`
	Problems  []string `json:"troubles,omitempty"`
	// AlreadyListed is true if the name appears earlier in the tree. Needs is then left empty.
	AlreadyListed bool               `json:"again,omitempty"`
	Needs         []DependencyStatus `json:"needs,omitempty"`
}

// DependencyTree returns the readiness of a module or service and of all its dependencies. Each name is expanded only once, so a
// dependency cycle cannot cause endless recursion.
func (c ServiceCatalogue) DependencyTree(name string) DependencyStatus {
	return c.buildDependencyTree(name, make(map[string]bool))
}

// buildDependencyTree recursively builds the dependency tree below name. readyByName records the readiness found so far for each visited
// name.
func (c ServiceCatalogue) buildDependencyTree(name string, readyByName map[string]bool) DependencyStatus {
	s := c.StatusWithoutDependencies(name)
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
		dependency := c.buildDependencyTree(need, readyByName)
		s.Needs = append(s.Needs, dependency)
		s.Ready = s.Ready && dependency.Ready
	}
	return s
}

// maxListedProblems limits the length of DependencyStatus.Problems.
const maxListedProblems = 5

// StatusWithoutDependencies returns the readiness of a module or service, ignoring its dependencies.
func (c ServiceCatalogue) StatusWithoutDependencies(name string) DependencyStatus {
	s := DependencyStatus{Name: name}
	i := slices.IndexFunc(c.Services, func(x registry.Listing) bool { return x.Name == name })
	if i < 0 {
		s.Problems = []string{"no instance of it is running"}
		var names []string
		for _, service := range c.Services {
			names = append(names, service.Name)
		}
		if near := settingtext.Nearest(name, names); near != "" {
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
		if text := describeInstanceProblem(in); text != "" && len(s.Problems) < maxListedProblems {
			s.Problems = append(s.Problems, text)
		}
	}
	s.Ready = s.Healthy > 0
	return s
}

// describeInstanceProblem says what is wrong with an instance, or returns "" if nothing is.
func describeInstanceProblem(in registry.Instance) string {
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
