// The rules of threats and the bases of anomalies in plain words.

/** @type {Record<string, string>} */
const REASONS = {
  sql_injection: 'SQL injection',
  script_injection: 'Script injection',
  command_injection: 'Injection of a shell command',
  path_traversal: 'Access to files outside the site',
  exploit_payload: 'Signs of an exploit',
  failed_logins: 'Many failed logins',
  password_spraying: 'Failed logins for many users',
  port_scan: 'Scan of ports',
  path_scan: 'Scan of paths',
  login_after_failures: 'Successful login after many failures',
  suspicious_port: 'Suspicious port',
  new_port: 'New port',
  new_country: 'New country',
  overall: 'Outside the usual range',
  hour: 'Unusual for the time of day',
  week: 'Unusual for the time of the week',
  level: 'Lasting shift',
  drift: 'Steady drift',
  stuck: 'Stuck at one value',
};

/** A newer node may know more reasons. @param {string} reason */
export const inWords = (reason) => REASONS[reason] ?? reason.replaceAll('_', ' ');
