-- A row as the first release with events.PublishIn writes it. Commands of that release may run beside nodes of any later one.
INSERT INTO "order".holon_staged (id, topic, key, version, schema, time, trace, cause, data)
VALUES ('01a2ce8b-d400-7000-8000-000000000001', 'order.staged', 'a', 1, 1, 1798761600000000, '', '', '{"Key":"a","Version":1}');
