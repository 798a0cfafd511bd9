package tools

import (
	"slices"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// mcpTool describes a built-in command that is offered to an agent as a tool. The descriptions of its flags come from the command's
// help.
type mcpTool struct {
	newRoot                  func(program.CommandEnvironment) *cobra.Command
	name, title, description string
	// commandLine is the command with its fixed flags, such as "top --once".
	commandLine []string
	// args and flags list the positional arguments and flags that an agent may set. The field required names the ones that are
	// mandatory.
	args            []positionalArg
	flags, required []string
	// listFlag names a flag that may repeat. An agent passes its values as an array.
	listFlag string
	// requiredModule, if set, hides the tool in programs that lack this module.
	requiredModule string
	// mutating is true if the tool changes the state of the cluster. nonDestructive is true if such a change can neither lose data nor
	// repeat an effect.
	mutating, nonDestructive bool
}

// positionalArg describes a positional argument of a command that is offered to an agent as a tool. The field values lists the allowed
// values, if they are fixed.
type positionalArg struct {
	name, description string
	values            []string
}

// availableTools returns the tools that a coding agent gets. Tools that make changes are included only if allowChanges is set. No tool can
// lose data permanently: only people may drop events, stop nodes and restore data.
func availableTools(p program.Program, allowChanges bool) []mcpTool {
	return slices.DeleteFunc(slices.Clone(allTools), func(t mcpTool) bool {
		return t.mutating && !allowChanges || t.requiredModule != "" && !p.HasModule(t.requiredModule)
	})
}

var allTools = []mcpTool{
	{
		name: "map", title: "Map of the cluster", commandLine: []string{"top", "--once"},
		description: "Show the whole cluster as it is now: what is wrong, with the command that fixes it; the nodes and their modules; and how many requests, " +
			"calls and events go between the modules in a second, how long they take, and what waits. Begin here.",
	},
	{
		name: "health", title: "Health of nodes and modules", commandLine: []string{"describe", "--cluster"},
		description: "Show how each node is and each module on it, with the reason for everything that is unhealthy. Use it when the map shows a problem.",
	},
	{
		name: "modules", title: "What the modules declare", commandLine: []string{"describe"},
		description: "Show what each module is for and declares: its HTTP routes, the methods that other modules may call, the events that it publishes and " +
			"subscribes to, what it needs, and whether it runs on the queried node. Use it to find your way in the program before you change code.",
	},
	{
		name: "requests", title: "Requests, and what one did", commandLine: []string{"requests"}, requiredModule: "gateway",
		description: "List recent HTTP requests, newest first: those that failed, were slow or had a refused token, and under dev all others too. With a trace " +
			"(the trace_id of an error, an event or a line of the log) show that request on a time line: the error with its file and line, the calls " +
			"between modules on all nodes, and under dev its SQL, its events, each attempt of their handlers, and the steps of flows. " +
			"Bodies and log lines are withheld.",
		args:  []positionalArg{{name: "trace", description: "trace id of one request, 32 hexadecimal digits; leave it out for the list"}},
		flags: []string{"failed", "slow", "refused", "route", "key", "tenant", "all-sql", "limit"},
	},
	{
		name: "meter", title: "Calls of each route", commandLine: []string{"meter"}, requiredModule: "gateway",
		description: "Show for each route how many calls between modules its latest requests made, which modules it needs, and its time if they ran on other " +
			"nodes. It names calls in a loop, with file and line, and cycles between modules. Use it after you have changed how modules call each other.",
		args:  []positionalArg{{name: "route", description: "a route such as GET /orders/{id}, to see its tree of calls; leave it out for all routes"}},
		flags: []string{"apart", "rtt"}, listFlag: "apart",
	},
	{
		name: "events", title: "Events and their deliveries", commandLine: []string{"events", "ls"},
		description: "List events that modules have published, newest first, with the state of each delivery and why a subscriber refused it. Without a filter it " +
			"begins with how many deliveries each subscriber waits for, why an outlet (the subscriber outlet.NAME) cannot send to its broker, and the state of " +
			"each inlet. State parked is what has failed too often and waits for a repair.",
		flags: []string{"state", "subscriber", "topic", "key", "tenant", "since", "until", "limit", "before"},
	},
	{
		name: "event", title: "One event", commandLine: []string{"events", "show"},
		description: "Show one event: when and by what it was caused, its trace, and each delivery with the whole reason of a refusal. Payloads are withheld.",
		args:        []positionalArg{{name: "id", description: "id of the event, as the tool events lists it"}}, required: []string{"id"},
	},
	{
		name: "explain", title: "Where a request goes", commandLine: []string{"explain"}, requiredModule: "gateway",
		description: "Say which route takes an HTTP request, which module has it, who may use it, and which nodes would get it or not, and why. It sends nothing. " +
			"Use it for a 404, 405 or 503, or before you write a client.",
		args: []positionalArg{
			{name: "method", description: "HTTP method", values: cmdutil.HTTPMethods},
			{name: "path", description: "path of the request, such as /orders/7"},
		},
		flags: []string{"host"}, required: []string{"method", "path"},
	},
	{
		name: "canary", title: "Guarded versions", commandLine: []string{"canary", "ls"},
		description: "List the versions of guarded routes and modules as each node sees them, with their requests and failures, and say when and why a " +
			"version was pulled. Use it when a new version gets no traffic.",
	},
	{
		name: "why_not_ready", title: "Why something does not work", commandLine: []string{"why-not-ready"}, requiredModule: "registry",
		description: "Say whether a module or a registered service works, and which of the things that it depends on does not, with what to do about it.",
		args:        []positionalArg{{name: "name", description: "name of the module or service, such as order"}}, required: []string{"name"},
	},
	{
		name: "retry_events", title: "Retry deliveries", commandLine: []string{"events", "retry"}, mutating: true, nonDestructive: true,
		description: "Try failed deliveries of events again at once. First remove what made them fail; the tool events shows it. It needs a filter, or all.",
		flags:       []string{"id", "subscriber", "state", "topic", "key", "tenant", "since", "until", "all", "node"},
	},
	{
		name: "replay_events", title: "Replay events", commandLine: []string{"events", "replay"}, mutating: true,
		description: "Deliver events to one subscriber again that have taken effect already, so that they take effect once more. It needs a filter, or all.",
		flags:       []string{"subscriber", "id", "topic", "key", "tenant", "since", "until", "all", "node"}, required: []string{"subscriber"},
	},
	{
		name: "drain", title: "Take a node out of service", commandLine: []string{"drain"}, mutating: true,
		description: "Drain a node: it still serves requests but is chosen last, and it delivers no events. undrain ends that. Call it with " +
			"dry-run first: it shows what no other node could do.",
		args: []positionalArg{{name: "node", description: "name of the node, as map shows it"}}, flags: []string{"dry-run"}, required: []string{"node"},
	},
	{
		name: "undrain", title: "Bring a node back", commandLine: []string{"undrain"}, mutating: true, nonDestructive: true,
		description: "End the drain of a node.",
		args:        []positionalArg{{name: "node", description: "name of the node, as map shows it"}}, required: []string{"node"},
	},
	{
		name: "log_level", title: "Change a log level", commandLine: []string{"log-level"}, mutating: true, nonDestructive: true,
		description: "Change what a node logs, for a time that you must name. At debug every request is in its log.",
		args:        []positionalArg{{name: "level", description: "lowest level to log", values: admin.LogLevels}},
		flags:       []string{"for", "node"}, required: []string{"level", "for"},
	},
	{
		name: "reload_routes", title: "Reload routes", commandLine: []string{"routes", "reload"}, requiredModule: "gateway", mutating: true, nonDestructive: true,
		description: "Make the gateway apply the routes of its configuration file as it is now. A file with an error changes nothing.",
		flags:       []string{"node"},
	},
}
