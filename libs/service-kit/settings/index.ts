// What libs/stores needs to read the settings of stores. Nothing here loads Nest or the HTTP server.
export { archivePlace, archiveSettings } from './archive-settings.ts';
export { brokerNote, type BrokerSettings, brokerSettings, natsSettings, queuePlace } from './broker-settings.ts';
export { oneOf, onOff, type Settings, type SettingsRule, integer } from './settings.ts';
export {
  dataSettings,
  dynamodbConfig,
  dynamodbSettings,
  postgresPlace,
  postgresSettings,
  tableName,
} from './store-settings.ts';
