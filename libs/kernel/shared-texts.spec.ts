import * as texts from './shared-texts.ts';

test('the texts that released builds send and match are unchanged', () => {
  expect({ ...texts }).toMatchObject({
    DISK_FULL: 'no disk space left: try again later',
    INTERNAL_ERROR: 'internal error',
    LOGIN_REFUSED:
      'no longer accepts the user or the password: put the new ones into the file of DATABASE_URL_FILE, or restart with a new DATABASE_URL',
    TIMELINE_BLOCKED: 'a timeline cannot begin after a restore or failover, so appends are refused',
    FOLDER_PROBLEM: 'the folder: ',
    ENDED_IN_WAIT: 'the right to read this stream has ended',
  });
});
