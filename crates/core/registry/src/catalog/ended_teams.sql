-- A team does not see what a deleted team of the same name has done.
UPDATE history SET team = 'deleted/' || team WHERE id <= (
    SELECT max(ended.id) FROM history ended
    WHERE ended.team = history.team AND ended.item = 'team/' || history.team AND ended.record LIKE '%"action":"delete"%'
);
