package spread

type State struct {
	Node   string
	Behind bool
}
