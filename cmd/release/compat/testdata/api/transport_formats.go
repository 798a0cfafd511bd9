package formats

func Decode(what string, text []byte, maxFormat int, into any) error

type Mark struct {
	Format  int
	Release string
}

func (Mark) Check(what string, maxFormat int) error

type NewerError struct {
	What    string
	Format  int
	Known   int
	Release string
}

func (*NewerError) Error() string

func Replace(path string, content []byte) error
