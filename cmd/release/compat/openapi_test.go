package compat_test

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/oasdiff/oasdiff/checker"
	"github.com/oasdiff/oasdiff/diff"
	"github.com/oasdiff/oasdiff/load"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

var update = flag.Bool("update", false, "record the present API as that of a new release")

// TestOpenAPI checks that the public HTTP API still accepts the requests of the latest release, and still responds as that release
// documented.
func TestOpenAPI(t *testing.T) {
	file := filepath.Join("testdata", "openapi.json")
	now := currentOpenAPI(t)
	before, err := os.ReadFile(file)
	require.NoError(t, err)
	breaks := breakingOpenAPIChanges(t, before, now)
	require.Empty(t, breaks, "Clients written for the latest release would break. Keep what they use, and add the new beside it.")
	if *update {
		require.NoError(t, os.WriteFile(file, now, 0o644))
	}
}

// currentOpenAPI returns the output of `holon openapi`, unaffected by any configuration on this machine. It opens the registry,
// because the recorded document is that of a public one.
func currentOpenAPI(t *testing.T) []byte {
	t.Helper()
	dir := t.TempDir()
	cmd := nodetest.HolonProgram(t).Command("openapi")
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "HOLON_REGISTRY_ANONYMOUS_READ=true"}
	out, err := cmd.Output()
	require.NoError(t, err)
	// Replace the build's version, so that it does not count as a change of the API.
	return regexp.MustCompile(`(?m)^    "version": ".*"`).ReplaceAll(out, []byte(`    "version": "0.1.0-dev"`))
}

// extraErrorRules lists oasdiff rules that count as errors here, although oasdiff rates them lower.
var extraErrorRules = []string{
	"response-optional-property-removed", "optional-response-header-removed", // clients read optional values too
	"response-non-success-status-removed", // clients distinguish failures by status
	"api-operation-id-removed",            // generated clients use the ID as a method name
}

// breakingOpenAPIChanges lists the differences between two OpenAPI documents that break clients of the earlier one.
func breakingOpenAPIChanges(t *testing.T, before, now []byte) (breaks []string) {
	t.Helper()
	var both [2]*load.SpecInfo
	for i, text := range [][]byte{before, now} {
		var err error
		both[i], err = load.NewSpecInfoFromData(openapi3.NewLoader(), text, []string{"before", "now"}[i])
		require.NoError(t, err)
	}
	differences, err := diff.GetFromSpecInfo(diff.NewConfig(), both[0], both[1])
	require.NoError(t, err)
	levels := checker.GetCheckLevels()
	for id, level := range levels {
		// Removing something deprecated is an error too, because the release still supported it.
		if level == checker.WARN || strings.HasSuffix(id, "-with-deprecation") || slices.Contains(extraErrorRules, id) {
			levels[id] = checker.ERR
		}
	}
	rules := checker.NewConfig(checker.GetAllChecks(), checker.WithSeverityLevels(levels))
	localizer := checker.NewDefaultLocalizer()
	for _, c := range checker.CheckBackwardCompatibility(rules, differences) {
		breaks = append(breaks, c.GetOperation()+" "+c.GetPath()+": "+c.GetUncolorizedText(localizer))
	}
	return breaks
}

// TestOpenAPICheckFindsBreakingChanges changes a sample API in many ways, and checks that exactly the breaking changes are reported.
func TestOpenAPICheckFindsBreakingChanges(t *testing.T) {
	const before = `
openapi: 3.1.0
info: {title: shop, version: "1"}
paths:
  /orders:
    get:
      operationId: list
      security: [{bearer: []}]
      parameters:
        - {name: status, in: query, schema: {type: string, enum: [open, closed]}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Order"}}}}}
    post:
      operationId: place
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/Place"}}}}
      responses:
        "201":
          description: Created
          headers: {Location: {schema: {type: string}}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Order"}}}
        "409": {description: Conflict}
      security: [{bearer: []}, {}]
  /health:
    get:
      operationId: health
      deprecated: true
      responses: {"204": {description: fine}}
components:
  securitySchemes: {bearer: {type: http, scheme: bearer}}
  schemas:
    Place:
      type: object
      additionalProperties: false
      required: [sku]
      properties:
        sku: {type: string, maxLength: 64}
        quantity: {type: integer, minimum: 1}
        colour: {type: string, enum: [red, blue]}
        note: {type: string}
    Order:
      type: object
      required: [id]
      properties:
        id: {type: string}
        total: {type: integer, format: int64}
`
	for what, c := range map[string]struct{ old, now, says string }{
		"nothing":                        {"", "", ""},
		"a route more":                   {"  /health:", "  /shops:\n    get: {responses: {\"200\": {description: OK}}}\n  /health:", ""},
		"a method more":                  {"    post:", "    head: {responses: {\"200\": {description: OK}}}\n    post:", ""},
		"an optional field of a request": {"note: {type: string}", "note: {type: string}\n        size: {type: string}", ""},
		"a field of an answer":           {"id: {type: string}", "id: {type: string}\n        user: {type: string}", ""},
		"an optional parameter":          {"      responses:\n        \"200\"", "        - {name: limit, in: query, schema: {type: integer}}\n      responses:\n        \"200\"", ""},
		"a wider bound":                  {"maxLength: 64", "maxLength: 65", ""},
		"a failure more":                 {"\"409\"", "\"404\": {description: Not Found}\n        \"409\"", ""},

		"a route less":                      {"  /orders:", "  /order:", "GET /orders: API path removed"},
		"a deprecated route less":           {"  /health:", "  /healthz:", "GET /health: "},
		"a method less":                     {"    post:", "    put:", "POST /orders: API removed"},
		"a field of an answer less":         {"total: ", "sum: ", "removed the optional property `total`"},
		"a field that was always there":     {"required: [id]", "required: []", "the response property `id` became optional"},
		"a success less":                    {"\"201\"", "\"202\"", "removed the success response with the status `201`"},
		"a failure less":                    {"        \"409\": {description: Conflict}\n", "", "removed the non-success response with the status `409`"},
		"a header less":                     {"Location:", "Place:", "`Location`"},
		"a required field of a request":     {"required: [sku]\n      properties:", "required: [sku, size]\n      properties:\n        size: {type: string}", "added the new required request property `size`"},
		"a field that is now required":      {"required: [sku]", "required: [sku, note]", "the request property `note` became required"},
		"a field of a request less":         {"note: ", "remark: ", "removed the request property `note`"},
		"a required parameter":              {"in: query,", "in: query, required: true,", "the `query` request parameter `status` became required"},
		"a parameter less":                  {"name: status", "name: state", "deleted the `query` request parameter `status`"},
		"another type":                      {"{type: integer, minimum: 1}", "{type: string}", "`quantity` request property `type` changed"},
		"a format of a request":             {"note: {type: string}", "note: {type: string, format: uuid}", "`note` request property `format` changed"},
		"a value less of a request":         {"[red, blue]", "[red]", "removed the enum value `blue`"},
		"a value less of a parameter":       {"[open, closed]", "[open]", "removed the enum value `closed`"},
		"a narrower length":                 {"maxLength: 64", "maxLength: 63", "maxLength was decreased to `63`"},
		"a narrower bound":                  {"minimum: 1", "minimum: 2", "min"},
		"a pattern":                         {"note: {type: string}", "note: {type: string, pattern: ^x$}", "pattern"},
		"a token that was not needed":       {"[{bearer: []}, {}]", "[{bearer: []}]", "no longer allows anonymous access"},
		"a token for everybody":             {"openapi: 3.1.0", "openapi: 3.1.0\nsecurity: [{bearer: []}]", "GET /health: the endpoint no longer allows anonymous access"},
		"a scope":                           {"[{bearer: []}]", "[{bearer: [admin]}]", "the security scope `admin` was added"},
		"another name in generated clients": {"operationId: place", "operationId: order", "place"},
		"another type of an answer":         {"type: integer, format: int64", "type: string", "response's property `type/format` changed from `integer/int64` to `string`"},
	} {
		t.Run(what, func(t *testing.T) {
			require.Contains(t, before, c.old)
			changes := breakingOpenAPIChanges(t, []byte(before), []byte(strings.Replace(before, c.old, c.now, 1)))
			if c.says == "" {
				require.Empty(t, changes)
				return
			}
			require.Contains(t, strings.Join(changes, "\n"), c.says)
		})
	}
}
