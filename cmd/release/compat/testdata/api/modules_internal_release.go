package release

import "holon/transport/shape"

type Declarations struct {
	Modules     map[string]moduleDeclaration
	Topics      map[string]topicDeclaration
	Conversions map[string]map[string]shape.ConversionState
}

type Finding struct {
	Name    string
	Level   Level
	Module  string
	Change  string
	Events  int
	Timers  int
	Replies int
	Runs    int
	Remedy  string
	_       [0]func() // no ==
}

func (Finding) Fails() bool
func (Finding) String() string
func (Finding) Text() string

type Heritage struct {
	RenamedFrom string
	Tables      map[string][]string
	Handlers    []Predecessor
}

type Level string

type ModuleReport struct {
	Module      string
	HasData     bool
	LastRelease string
	Migrations  []string
	Seconds     float64
}

type Predecessor struct {
	Topic string
	From  string
	To    string
}

type Report struct {
	Safe     bool
	Modules  []ModuleReport
	Findings []Finding
}

type moduleDeclaration struct {
	Heritage
	Methods map[string]shape.Call
	Majors  map[string][]int
}

type topicDeclaration struct {
	Fields       shape.Fields
	Key          string
	Subscribers  []string
	Staged       bool
	Predecessors map[string]string
}
