package tools

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

// maxToolAnswer bounds an answer, in bytes: an agent pays for each, and forgets other things for it.
const maxToolAnswer = 24 << 10

// AddFlags offers the tool. at are the flags that say which node is meant.
func (t tool) addTo(s *mcp.Server, e program.Environment, at []string) {
	e.HidePayloads = !t.acts
	destroys := t.acts && !t.harmless
	near := false // it asks nodes, and nobody else
	s.AddTool(&mcp.Tool{
		Name: t.name, Title: t.title, Description: t.about, InputSchema: t.schema(t.command(e)),
		Annotations: &mcp.ToolAnnotations{ReadOnlyHint: !t.acts, DestructiveHint: &destroys, OpenWorldHint: &near},
	}, func(ctx context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		given, err := t.line(r.Params.Arguments)
		if err != nil {
			return answer(err.Error(), true), nil
		}
		return t.run(ctx, e, slices.Concat(t.verb, at, given)), nil
	})
}

// command is the one that does the tool's work.
func (t tool) command(e program.Environment) *cobra.Command {
	c, _, err := t.newRoot(e).Find(t.verb)
	if err != nil {
		panic(fmt.Sprintf("tool %s: %v", t.name, err)) // the tests offer every tool
	}
	return c
}

// schema says what the tool takes. The text of a flag is that of the command's help.
func (t tool) schema(c *cobra.Command) map[string]any {
	properties := make(map[string]any)
	for _, a := range t.args {
		properties[a.name] = property("string", a.about, a.values)
	}
	for _, name := range t.flags {
		f, kind := c.Flags().Lookup(name), "string"
		switch f.Value.Type() {
		case "bool":
			kind = "boolean"
		case "int":
			kind = "integer"
		}
		var values []string
		// Subscribers have no fixed list: the outlets among them depend on the configuration of the nodes.
		if complete, ok := c.GetFlagCompletionFunc(name); ok && name != "subscriber" {
			values, _ = complete(c, nil, "")
		}
		properties[name] = property(kind, f.Usage, values)
		if name == t.list {
			properties[name] = map[string]any{"type": "array", "items": map[string]any{"type": "string"}, "description": f.Usage}
		}
	}
	out := map[string]any{"type": "object", "properties": properties, "additionalProperties": false}
	if len(t.needed) > 0 {
		out["required"] = t.needed
	}
	return out
}

func property(kind, about string, values []string) map[string]any {
	p := map[string]any{"type": kind, "description": about}
	if len(values) > 0 {
		p["enum"] = values
	}
	return p
}

// line makes the rest of a command line of what an agent has given. An empty text is none: agents fill in what they leave out.
func (t tool) line(arguments json.RawMessage) ([]string, error) {
	given := make(map[string]any)
	if len(arguments) > 0 {
		d := json.NewDecoder(bytes.NewReader(arguments))
		d.UseNumber()
		if err := d.Decode(&given); err != nil {
			return nil, fmt.Errorf("the arguments are not a JSON object: %w", err)
		}
	}
	var line []string
	if list, ok := given[t.list].([]any); ok && t.list != "" {
		for _, value := range list {
			line = append(line, fmt.Sprintf("--%s=%v", t.list, value))
		}
		delete(given, t.list)
	}
	values := make(map[string]string)
	for name, value := range given {
		switch v := value.(type) {
		case nil:
		case string:
			values[name] = v
		case json.Number:
			values[name] = v.String()
		case bool:
			values[name] = strconv.FormatBool(v)
		default:
			return nil, fmt.Errorf("%s must be a text, a number, true or false", name)
		}
	}
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	for _, name := range t.needed {
		if values[name] == "" {
			return nil, fmt.Errorf("%s needs %s", t.name, strings.Join(t.needed, " and "))
		}
	}
	for _, name := range t.flags {
		if value, ok := values[name]; ok {
			line = append(line, "--"+name+"="+value)
			delete(values, name)
		}
	}
	line = append(line, "--") // what follows is no flag, whatever it begins with
	for _, a := range t.args {
		if value, ok := values[a.name]; ok {
			line = append(line, value)
			delete(values, a.name)
		}
	}
	for name := range values {
		return nil, fmt.Errorf("%s takes no %q; it takes: %s", t.name, name, strings.Join(t.takes(), ", "))
	}
	return line, nil
}

func (t tool) takes() (names []string) {
	for _, a := range t.args {
		names = append(names, a.name)
	}
	if names = append(names, t.flags...); len(names) == 0 {
		return []string{"nothing"}
	}
	return names
}

// run runs the command and returns what it prints. One that has printed something has found something out, also where it then exits with
// an error, as why-not-ready does.
func (t tool) run(ctx context.Context, e program.Environment, line []string) *mcp.CallToolResult {
	var out, errs bytes.Buffer
	e.In, e.Out, e.Err = nil, &out, &errs
	root := t.newRoot(e)
	root.SetArgs(line)
	err := root.ExecuteContext(ctx)
	found := out.Len() > 0
	if err != nil {
		why, _ := cmdutil.ExplainError(e.Program, err)
		fmt.Fprintln(&terminal.SafeWriter{To: &out}, why)
	}
	return answer(bounded(out.String()+errs.String()), err != nil && !found)
}

func answer(told string, failed bool) *mcp.CallToolResult {
	return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: told}}, IsError: failed}
}

// bounded cuts an answer that is too long after a whole line.
func bounded(told string) string {
	if len(told) <= maxToolAnswer {
		return told
	}
	end := strings.LastIndexByte(told[:maxToolAnswer], '\n') + 1
	if end == 0 {
		end = maxToolAnswer
	}
	return strings.ToValidUTF8(told[:end], "") + fmt.Sprintf("… %d of %d bytes are left out: ask for less, with a filter or a lower limit\n", len(told)-end, len(told))
}
