"""The relay that sends the rows of a PostgreSQL table as jobs. Start it with the command `holdfast-outbox`."""
