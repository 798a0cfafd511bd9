package formats

func Decode(what string, text []byte, known int, into any) error

type Mark struct {
	Format  int
	Release string
}

func (Mark) Check(what string, known int) error

type NewerError struct {
	What    string
	Format  int
	Known   int
	Release string
}

func (*NewerError) Error() string

func Replace(path string, content []byte) error
