-- Reads the total per_customer of the table 0.rides from the views in Postgres. When you adapt it, keep these parts:
--
-- * The pattern for `stream`. With stream = '0.rides', the view would miss all new events after a split.
-- * The sums. Each stream of a split table stores its own part of a group, and `folded_through` is the sum of their
--   watermarks. Combine minima with min and maxima with max. Read `latest` with tidemark query instead.
-- * The checks of `definition`. They keep the view empty while a new total is computed, while only some partitions
--   have switched to a changed total, and after a removal. Without them, it could show a part of a total.
--
-- Take the date of a day or month from its name, as in left(body ->> 'time', 10)::date, and group by that date. A cast
-- to timestamptz can give the day before after the zone's rules have changed.
--
-- The view fails if a group's name or a filter contains U+0000, which jsonb refuses.
CREATE OR REPLACE VIEW rides_per_customer AS
WITH marks AS (
  -- The table's stream and its partitions, each with the definition by which it counts the total.
  -- Filters are read as jsonb, so that the order of their keys does not matter.
  SELECT stream, epoch, folded_through,
         (SELECT concat(total::jsonb - 'where', (total ->> 'where')::jsonb,
                        ARRAY(SELECT jsonb_build_array((voided ->> 0)::jsonb, voided -> 1, voided -> 2)
                              FROM json_array_elements(stored -> 'void') AS voided ORDER BY 1))
          FROM json_array_elements(revisions::json) AS entry,
               CAST(substring(entry ->> 0 FROM '^\(totals[^{]*(.*)') AS json) AS stored,
               json_array_elements(stored -> 'totals') AS total
          WHERE total ->> 'name' = 'per_customer') AS definition
  FROM view_marks
  WHERE stream ~ '^0\.rides(~\d+of\d+)?$' AND role = 'shown'
)
SELECT body ->> 'customer' AS customer, sum((body ->> 'count')::bigint)::bigint AS rides,
       sum((body #>> '{sum,fare}')::numeric) AS fare, (SELECT sum(folded_through)::bigint FROM marks) AS folded_through
FROM marks
JOIN view_cells AS cells USING (stream, epoch)
CROSS JOIN LATERAL (SELECT cells.value::jsonb AS body) AS parsed
WHERE cells.kind = 'per_customer' AND definition IS NOT NULL
  AND (SELECT count(DISTINCT coalesce(definition, '')) FROM marks) = 1
GROUP BY cells.id, customer;
