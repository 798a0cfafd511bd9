package openapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/google/jsonschema-go/jsonschema"
)

// Checker validates replies against the schemas in a rendered document.
type Checker struct {
	document func() object
	// schemas holds the *jsonschema.Resolved of each response that has been checked.
	schemas sync.Map
}

// NewChecker returns a Checker that reads the document at its first check.
func NewChecker(document func() []byte) *Checker {
	return &Checker{document: sync.OnceValue(func() (decoded object) {
		_ = json.Unmarshal(document(), &decoded) // Render has written it
		walkObjects(decoded, func(s object) {
			if _, isKeyword := s["multipleOf"].(float64); isKeyword { // the validator divides floats, and so refuses 19.99 for 0.01
				delete(s, "multipleOf")
			}
		})
		return decoded
	})}
}

// Response selects a response in the document.
type Response struct {
	Method, Path string
	Status       int
}

// Check returns an error if a JSON body does not fit the schema of its response.
func (c *Checker) Check(r Response, body []byte) error {
	schema, err := c.schemaOf(r)
	if err != nil {
		return fmt.Errorf("the schema is not valid: %w", err)
	}
	var value any
	if json.Unmarshal(body, &value) != nil {
		return errors.New("the reply has no JSON body")
	}
	if err = schema.Validate(value); err == nil {
		return nil
	}
	// The error names each schema on the way. The last one is at fault.
	steps := strings.Split(err.Error(), "validating ")
	return errors.New(strings.TrimPrefix(steps[len(steps)-1], "/$defs/"))
}

func (c *Checker) schemaOf(r Response) (*jsonschema.Resolved, error) {
	if known, ok := c.schemas.Load(r); ok {
		return known.(*jsonschema.Resolved), nil
	}
	var root jsonschema.Schema
	if err := json.Unmarshal(c.standaloneSchema(r), &root); err != nil {
		return nil, err
	}
	resolved, err := root.Resolve(nil)
	if err == nil {
		c.schemas.Store(r, resolved)
	}
	return resolved, err
}

// standaloneSchema returns the schema of a response as JSON, together with all that it refers to.
func (c *Checker) standaloneSchema(r Response) []byte {
	doc := c.document()
	op := objectAt(doc, "paths", r.Path, strings.ToLower(r.Method))
	if op == nil {
		op = objectAt(doc, "paths", documentedPath(r.Path), strings.ToLower(r.Method))
	}
	reply := object{}
	for _, media := range objectAt(op, "responses", strconv.Itoa(r.Status), "content") {
		if schema := objectAt(media.(object), "schema"); schema != nil {
			reply = schema
		}
	}
	all := make(components)
	for name, schema := range objectAt(doc, "components", "schemas") {
		all[SchemaPrefix+name] = schema
	}
	definitions := object{"reply": reply}
	for ref := range all.referencesIn(reply) {
		definitions[nameOf(ref)] = all[ref]
	}
	encoded := mustMarshal(object{"$ref": SchemaPrefix + "reply", "$defs": definitions})
	return bytes.ReplaceAll(encoded, []byte(SchemaPrefix), []byte("#/$defs/"))
}
