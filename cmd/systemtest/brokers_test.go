package systemtest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/configs"
	"holon/modules"
	"holon/modules/broker"
	"holon/transport/contract"
)

// TestOutletsAndInletsOfTheManual loads each example, in a program that has the topic and the kind that they name.
func TestOutletsAndInletsOfTheManual(t *testing.T) {
	t.Parallel()
	topics := []contract.AnyTopic{contract.Topic[struct{}]{Name: "payment.settled", Schema: 1}}
	payment := modules.Module{
		Name: "payment", Contract: contract.Contract{Topics: topics}, Inbound: topics,
		Subscribers: []contract.Subscriber{{Name: "payment.balances", Topics: topics}},
	}
	nats := broker.Watermill{
		Name: "nats",
		Publisher: func(context.Context, broker.WatermillConfig) (message.Publisher, error) {
			return nil, errors.ErrUnsupported
		},
		Subscriber: func(context.Context, broker.WatermillConfig) (message.Subscriber, error) {
			return nil, errors.ErrUnsupported
		},
	}
	p := program.Program{Modules: append(four(), payment), Brokers: append(brokers(), nats.Kind())}
	pages, err := filepath.Glob("../../docs/brokers/*.md")
	require.NoError(t, err)
	require.NotEmpty(t, pages)
	for _, name := range append(pages, "../../docs/brokers.md", "../../docs/configuration.md") {
		page, err := os.ReadFile(name)
		require.NoError(t, err)
		examples := regexp.MustCompile("(?s)```yaml\n((?:out|in)lets:.*?)```").FindAllSubmatch(page, -1)
		require.NotEmpty(t, examples, name)
		for _, example := range examples {
			file := filepath.Join(t.TempDir(), "holon.yaml")
			require.NoError(t, os.WriteFile(file, example[1], 0o600))
			s, err := settings.LoadFrom(p, configs.Sources{File: file})
			require.NoError(t, err, name)
			require.Positive(t, len(s.Outlets)+len(s.Inlets), name)
		}
	}
}

// A program that lacks a built-in kind names the package to import.
func TestEveryBuiltInKindHasItsHint(t *testing.T) {
	t.Parallel()
	for i, kind := range brokers() {
		others := slices.Delete(brokers(), i, i+1)
		sources := configs.Sources{File: "none", Env: []string{"HOLON_OUTLETS_A_" + strings.ToUpper(kind.Name) + "_URL=x"}}
		_, err := settings.LoadFrom(program.Program{Modules: four(), Brokers: others}, sources)
		require.ErrorContains(t, err, "holon/modules/broker/"+kind.Name)
	}
}
