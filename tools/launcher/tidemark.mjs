#!/usr/bin/env node
import { launch } from './command.mjs';

launch(false);
