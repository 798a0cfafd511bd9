package inspect

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/registry"
)

func newWhyNotReadyCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "why-not-ready MODULE|SERVICE", Short: "find out which dependency keeps a module or service from working",
		Long: "why-not-ready checks all instances of a module or registered service in the cluster, and those of everything that it depends on. It " +
			"exits with 1 if one of these modules or services has no working instance, or if the name is unknown.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			var l admin.ServiceCatalogue
			_, err := finder.Get(c, e, "/catalogue", &l)
			if err != nil {
				return err
			}
			tree := l.DependencyTree(args[0])
			if output == "json" {
				err = terminal.PrintJSON(c, tree)
			} else {
				err = writeDependencyTree(tree, c.OutOrStdout(), "")
			}
			if err != nil || tree.Ready {
				return err
			}
			missing := firstUnreadyDependency(tree)
			next := adviceForUnreadyDependency(missing, e.Program, finder.ModuleStartAdviser(c, e))
			if !isKnownModuleOrService(tree.Name, e.Program, l) { // The name is mistyped, or the service has not registered yet.
				return exit.Errorf("check the name with holon registry ls, or "+next, "there is no module or registered service %q", tree.Name)
			}
			if tree.Healthy > 0 && missing.Name != tree.Name {
				return exit.Errorf(next, "%s is ready, but its dependency %s is not", tree.Name, missing.Name)
			}
			return exit.Errorf(next, "%s is not ready", tree.Name)
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

// isKnownModuleOrService reports whether name is a module of the program, is in the registry, or is a dependency of a registered service.
func isKnownModuleOrService(name string, p program.Program, catalogue admin.ServiceCatalogue) bool {
	return p.HasModule(name) || catalogue.StatusWithoutDependencies(name).Instances > 0 ||
		slices.ContainsFunc(catalogue.Graph, func(v registry.Vertex) bool { return v.Name == name })
}

// firstUnreadyDependency follows the first unready dependency of s down to the root cause. It returns s if there is no such
// dependency.
func firstUnreadyDependency(s admin.DependencyStatus) admin.DependencyStatus {
	for _, need := range s.Needs {
		if !need.Ready && !need.AlreadyListed {
			return firstUnreadyDependency(need)
		}
	}
	return s
}

// adviceForUnreadyDependency returns the next step for a module or service that is not ready. startAdvice returns advice on how to start a
// module.
func adviceForUnreadyDependency(s admin.DependencyStatus, p program.Program, startAdvice func(module string) string) string {
	switch {
	case s.Instances > 0:
		return "check the logs of its instances"
	case slices.Contains(p.ModuleNames(), s.Name):
		return startAdvice(s.Name)
	default:
		return "register an instance: PUT /registry/services/" + s.Name + "/instances/ID on the gateway"
	}
}

// writeDependencyTree prints the readiness of a module or service, and that of its dependencies indented below it.
func writeDependencyTree(s admin.DependencyStatus, w io.Writer, indent string) error {
	state := "ready"
	switch {
	case s.Ready:
	case s.Healthy > 0:
		state = "ready, but not all that it needs"
	default:
		state = "NOT READY"
	}
	count := fmt.Sprintf("%d of %s", s.Healthy, terminal.Plural(s.Instances, "instance works", "instances work"))
	if s.AlreadyListed {
		count = "see above"
	}
	if _, err := fmt.Fprintf(w, "%s%s is %s: %s\n", indent, terminal.Printable(s.Name), state, count); err != nil || s.AlreadyListed {
		return err
	}
	for _, t := range s.Problems {
		fmt.Fprintf(w, "%s  - %s\n", indent, terminal.Printable(t))
	}
	if len(s.Needs) > 0 {
		fmt.Fprintf(w, "%s  it needs %s\n", indent, terminal.Printable(strings.Join(dependencyNames(s.Needs), ", ")))
	}
	for _, need := range s.Needs {
		if err := writeDependencyTree(need, w, indent+"  "); err != nil {
			return err
		}
	}
	return nil
}

func dependencyNames(all []admin.DependencyStatus) (out []string) {
	for _, s := range all {
		out = append(out, s.Name)
	}
	return out
}
