package versions

func Canonical(text string) (string, bool)

type Choice struct {
}

func (Choice) Of(all []string) (chosen []int)
func (Choice) Select(all []string) (chosen []int)

const Latest = "latest"

func Parse(text string) (Choice, error)
