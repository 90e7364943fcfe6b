import { migrations, type SqliteSchema } from '@tidemark/driver/sqlite';
import type { MigrationInterface, QueryRunner } from 'typeorm';

class CreateViews implements MigrationInterface {
  async up(queryRunner: QueryRunner): Promise<void> {
    await queryRunner.query(`
      CREATE TABLE fields (
        stream  TEXT    NOT NULL,
        epoch   INTEGER NOT NULL,
        kind    TEXT    NOT NULL,
        id      TEXT    NOT NULL,
        field   TEXT    NOT NULL,
        rank    INTEGER NOT NULL,
        lamport INTEGER NOT NULL,
        site    INTEGER NOT NULL,
        seq     INTEGER NOT NULL,
        value   TEXT    NOT NULL,
        PRIMARY KEY (stream, epoch, kind, id, field)
      ) STRICT`);
    await queryRunner.query(`
      CREATE TABLE marks (
        stream         TEXT    NOT NULL PRIMARY KEY,
        epoch          INTEGER NOT NULL,
        version        INTEGER NOT NULL,
        folded_through INTEGER NOT NULL,
        floor          INTEGER NOT NULL,
        ahead          TEXT    NOT NULL,
        holes          TEXT    NOT NULL
      ) STRICT, WITHOUT ROWID`);
  }

  /** This is not needed, because views can be folded again from the log. */
  async down(): Promise<void> {}
}

/**
 * A row of `cells` is one member; without a value it is removed for good. The table has a rowid on purpose: values of a
 * kilobyte and more are then stored outside of the key's index, which makes them faster to write and to read. The
 * value is the last column, so comparing versions never reads its overflow pages.
 *
 * A row of `marks` is one epoch. The row with the highest number stays after its epoch is retired (role `left`), so
 * that the number is not used again. Views of format 1 were all folded with revision 0 of the domain `event`.
 */
class CellsOfMembers implements MigrationInterface {
  async up(queryRunner: QueryRunner): Promise<void> {
    await queryRunner.query(`
      CREATE TABLE cells (
        stream  TEXT    NOT NULL,
        epoch   INTEGER NOT NULL,
        kind    TEXT    NOT NULL,
        id      TEXT    NOT NULL,
        field   TEXT    NOT NULL,
        member  TEXT    NOT NULL,
        shape   TEXT    NOT NULL,
        rank    INTEGER NOT NULL,
        lamport INTEGER NOT NULL,
        site    INTEGER NOT NULL,
        seq     INTEGER NOT NULL,
        value   TEXT,
        PRIMARY KEY (stream, epoch, kind, id, field, member)
      ) STRICT`);
    await queryRunner.query(`
      INSERT INTO cells (stream, epoch, kind, id, field, member, shape, rank, lamport, site, seq, value)
      SELECT stream, epoch, kind, id, field, '', 'register', rank, lamport, site, seq, value FROM fields`);
    await queryRunner.query('DROP TABLE fields');
    await queryRunner.query('ALTER TABLE marks RENAME TO marks_of_format_1');
    await queryRunner.query(`
      CREATE TABLE marks (
        stream         TEXT    NOT NULL,
        epoch          INTEGER NOT NULL,
        role           TEXT    NOT NULL CHECK (role IN ('shown', 'build', 'left')),
        version        INTEGER NOT NULL,
        folded_through INTEGER NOT NULL,
        floor          INTEGER NOT NULL,
        ahead          TEXT    NOT NULL,
        holes          TEXT    NOT NULL,
        skipped        TEXT    NOT NULL,
        revisions      TEXT    NOT NULL,
        PRIMARY KEY (stream, epoch)
      ) STRICT, WITHOUT ROWID`);
    await queryRunner.query(`CREATE UNIQUE INDEX marks_shown ON marks (stream) WHERE role = 'shown'`);
    await queryRunner.query(`CREATE UNIQUE INDEX marks_build ON marks (stream) WHERE role = 'build'`);
    await queryRunner.query(`
      INSERT INTO marks (stream, epoch, role, version, folded_through, floor, ahead, holes, skipped, revisions)
      SELECT stream, epoch, 'shown', version, folded_through, floor, ahead, holes, '[]', '[["event",0]]'
      FROM marks_of_format_1`);
    await queryRunner.query('DROP TABLE marks_of_format_1');
    await queryRunner.query(`
      CREATE TABLE parked (
        stream TEXT    NOT NULL,
        epoch  INTEGER NOT NULL,
        seq    INTEGER NOT NULL,
        op     TEXT    NOT NULL,
        PRIMARY KEY (stream, epoch, seq)
      ) STRICT, WITHOUT ROWID`);
  }

  async down(): Promise<void> {}
}

export const SCHEMA: SqliteSchema = {
  content: 'a file of folded views',
  // "TMVW"
  applicationId: 0x544d5657,
  ...migrations([CreateViews, CellsOfMembers]),
};
