package kernel

import (
	"errors"
	"fmt"
	"slices"

	"go.opentelemetry.io/otel/trace"

	"holon/modules/runtime/kernel/wiring"
)

// refuseSharedValues returns an error if a value that one module gives to fx.Provide seems to be meant for others. Each module has its own
// fx.App, so fx itself would leave an optional parameter or a value group empty without a word.
func (l *wiringLayout) refuseSharedValues() error {
	var errs []error
	for _, m := range l.placement.All {
		owner := wiring.InspectOptions(m.Implementation)
		if owner.RawProvides(wiring.KeyOf[trace.TracerProvider]()) {
			errs = append(errs, fmt.Errorf("module %s provides a trace.TracerProvider, which the node and other modules would not use: "+
				"remove it, and set OTEL_EXPORTER_OTLP_ENDPOINT or call otel.SetTracerProvider", m.Name))
		}
		for _, p := range slices.Concat(l.offers, l.surfaces) {
			for _, k := range p.usage.LeftEmpty() {
				if owner.RawProvides(k) && !wiring.InspectOptions(p.module.Implementation).RawProvides(k) {
					errs = append(errs, fmt.Errorf("%s takes %v, which belongs to module %s and would stay empty: "+
						"give it a constructor of its own, or call a method of the owner's contract", p.title, k, m.Name))
				}
			}
		}
	}
	return errors.Join(errs...)
}
