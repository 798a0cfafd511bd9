-- Three events of the key "k" on SQLite. The first two are in the table of keys, and the second belongs to a tenant. The table also has
-- an event that release 0.5 has deleted since.
INSERT INTO events (id, topic, key, version, schema, time, trace, cause, subscribers, data) VALUES
  ('01900000-0000-7000-8000-000000000001', 'order.created', 'k', 1, 1, 1718000000000000, '', '', '', x'7b7d'),
  ('01900000-0000-7000-8000-000000000002', 'order.created', 'k' || char(0xFDD0) || '7', 2, 1, 1718000000000000, '', '', '', x'7b7d'),
  ('01900000-0000-7000-8000-000000000003', 'order.created', 'k', 3, 1, 1718000000000000, '', '', '', x'7b7d');
INSERT INTO holon_event_keys (plain_key, event) VALUES
  ('k', '01900000-0000-7000-8000-000000000000'),
  ('k', '01900000-0000-7000-8000-000000000001'),
  ('k', '01900000-0000-7000-8000-000000000002');
INSERT INTO holon_event_keys_end (one, last) VALUES (1, '01900000-0000-7000-8000-000000000002');
