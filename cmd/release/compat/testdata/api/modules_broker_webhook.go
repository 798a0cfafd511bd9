package webhook

import "holon/modules/broker"

func Kind() broker.Kind
